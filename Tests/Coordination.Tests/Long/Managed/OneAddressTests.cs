using AspireRedis.Harness;
using Xunit.Abstractions;

namespace AspireRedis.Coordination.Tests.Long.Managed;

/// <summary>Tests services that get only one address of their Redis, as from a vendor.</summary>
public sealed class OneAddressTests(ITestOutputHelper output) : OneAddressTestBase(output)
{
    [ProgramTheory(RequiredProgram.Python)]
    [InlineData("drop")]
    [InlineData("late")]
    [InlineData("dns")]
    public Task Client_recovers_from_further_failover_modes_behind_a_single_address(string mode) => FailOverAsync(mode);
}
