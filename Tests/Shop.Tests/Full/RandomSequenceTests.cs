using Xunit.Abstractions;

namespace AspireRedis.Shop.Tests.Full;

/// <summary>
/// Plays random sequences against the services, and compares the stock and the money with a model. Most steps do not wait for the events of
/// earlier ones, so they race. A seed therefore repeats the choices, but not always their outcomes. The test's output lists the steps.
/// </summary>
public sealed class RandomSequenceTests(ITestOutputHelper output) : RandomSequenceTestBase(output)
{
    [Fact]
    public Task Stock_and_money_add_up_after_a_random_sequence() => PlayAsync(seed: 1, steps: 200, partitions: 2);
}
