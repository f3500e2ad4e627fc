using AspireRedis.Coordination.Tests.Support.Queue;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Queue.Exchange;

/// <summary>Checks generated consumer groups against a model. Set <c>QUEUE_SEED</c> for other events and faults.</summary>
public abstract class QueueCases : TestHosts
{
    private const int GroupsAtOnce = 8;

    private static readonly int s_seed = int.TryParse(Environment.GetEnvironmentVariable("QUEUE_SEED"), out var seed) ? seed : 1;

    private readonly Lock _lock = new();

    /// <summary>Gets the function that causes a failover; null if the deployment has none.</summary>
    protected virtual Func<Task>? FailOverAsync => null;

    /// <summary>Together, the rows cover each combination of <see cref="QueueFeatures"/>.</summary>
    [Theory]
    [InlineData(0)]
    [InlineData(8)]
    [InlineData(16)]
    [InlineData(24)]
    public async Task Generated_groups_lose_nothing_and_keep_their_order_and_limits(int first)
    {
        var violations = await Task.WhenAll(Enumerable.Range(first, GroupsAtOnce).Select(features =>
            new QueueScenario((QueueFeatures)features, (100 * s_seed) + features, PlantedFault.None)
                .RunAsync(StartNextAsync, FailOverAsync)));

        Assert.True(violations.All(found => found.Count == 0), string.Join('\n', violations.SelectMany(found => found)));
    }

    [Theory]
    [InlineData(PlantedFault.AcknowledgesUnreadableEvents, "Outcome")]
    [InlineData(PlantedFault.ReversesRuns, "Order")]
    public async Task Model_finds_a_planted_fault(PlantedFault fault, string kind)
    {
        var scenario = new QueueScenario(QueueFeatures.OrderingKey | QueueFeatures.Batches, seed: 1, fault);

        var violations = await scenario.RunAsync(StartNextAsync, failOverAsync: null);

        Assert.Contains(violations, violation => violation.StartsWith(kind, StringComparison.Ordinal));
    }

    // The list of hosts is not safe for concurrent use.
    private Task<IHost> StartNextAsync(Action<RedisCoordinationBuilder> configure)
    {
        lock (_lock)
        {
            return StartAsync(configure);
        }
    }
}
