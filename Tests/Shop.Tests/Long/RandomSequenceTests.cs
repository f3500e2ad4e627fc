using Xunit.Abstractions;

namespace AspireRedis.Shop.Tests.Long;

/// <summary>
/// Plays random sequences against the services, and compares the stock and the money with a model. Most steps do not wait for the events of
/// earlier ones, so they race. A seed therefore repeats the choices, but not always their outcomes. The test's output lists the steps.
/// </summary>
public sealed class RandomSequenceTests(ITestOutputHelper output) : RandomSequenceTestBase(output)
{
    [Theory]
    [InlineData(2, 1)]
    [InlineData(3, 1)]
    [InlineData(4, 4)]
    [InlineData(5, 4)]
    public Task Stock_and_money_add_up_after_long_random_sequences(int seed, int partitions) => PlayAsync(seed, steps: 1500, partitions);
}
