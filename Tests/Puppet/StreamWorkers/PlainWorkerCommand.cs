using AspireRedis.Coordination;

namespace AspireRedis.Puppet.StreamWorkers;

/// <summary>Counts the final commits for one plain entry.</summary>
[RedisName("plain-effect")]
public sealed record PlainEffect(int Count);

/// <summary>Handles the plain entries of the key <c>plain:{default}</c> until a test kills it.</summary>
public static class PlainWorkerCommand
{
    /// <summary>The consumer group is named <c>g</c>. Arguments: <c>CONNECTION</c>.</summary>
    public static Task RunAsync(string[] arguments) => PuppetHost.RunAsync(arguments[0], redis => redis
        .ConfigureEvent<Entry>(options => (options.Stream, options.AcceptsPlainEntries) = ("plain", true))
        .AddHandler<Entry, Counter>("g", group => group.MinIdle = TimeSpan.FromSeconds(3)));

    [RedisName("entry")]
    private sealed record Entry(string EffectId);

    private sealed class Counter : ITransactionalHandler<Entry>
    {
        public async Task HandleAsync(Entry message, IRedisTransaction tx, EventContext context)
        {
            var earlier = await tx.GetAsync<PlainEffect>(message.EffectId) ?? new PlainEffect(0);
            tx.Set(message.EffectId, new PlainEffect(earlier.Count + 1));
        }
    }
}
