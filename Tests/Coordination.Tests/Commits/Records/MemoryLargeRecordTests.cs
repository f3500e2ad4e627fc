using AspireRedis.Testing;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Commits.Records;

public sealed class MemoryLargeRecordTests : LargeRecordCases
{
    private readonly InMemoryRedis _redis = new(new TestClock());

    protected override void Connect(HostApplicationBuilder builder) => builder.Services.UseInMemoryRedis(_redis);
}
