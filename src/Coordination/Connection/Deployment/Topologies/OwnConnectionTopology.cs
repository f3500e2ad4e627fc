using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Opens and owns one shared connection to one primary. It also owns the source that follows failovers.</summary>
internal class OwnConnectionTopology : DeploymentTopology
{
    public OwnConnectionTopology(ConfigurationOptions options, IWriteGuard? guard, IPrimarySource source)
    {
        Connecting = ConnectionAttempt.ConnectAsync(options);
        Any = new RedisPrimary(GetConnection, () => options, guard, owner: key => Current.PrimaryOf(key))
        {
            Source = source,
        };
        Any.Starting = WaitForStartAsync(Connecting, Any.Clock);
    }

    public sealed override RedisPrimary Any { get; }

    /// <summary>Gets the task that opens the shared connection.</summary>
    public Task<ConnectionMultiplexer> Connecting { get; }

    /// <summary>Gets the reason why the options do not fit the servers; null if none is known.</summary>
    public Exception? Refusal { get; protected set; }

    public override bool IsDisconnected => !Connecting.IsCompletedSuccessfully || !Connecting.Result.IsConnected;

    public override Task WaitUntilConnectedAsync() => Task.WhenAll(Connecting, Any.Starting);

    public override async ValueTask DisposeAsync()
    {
        await ((Task)Connecting).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (Connecting.IsCompletedSuccessfully)
        {
            await Connecting.Result.CloseAsync(allowCommandsToComplete: false).ConfigureAwait(false);
        }

        if (Any.Source is IAsyncDisposable source)
        {
            await source.DisposeAsync().ConfigureAwait(false);
        }
    }

    private ConnectionMultiplexer GetConnection()
    {
        if (Refusal is null && Current == this && Connecting.IsCompletedSuccessfully)
        {
            return Connecting.Result;
        }

        throw RedisFailure.NotConnected(
            Refusal?.Message ?? "This process has not been able to connect to Redis yet.",
            Connecting.Exception?.InnerException);
    }
}
