using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Opens and owns one shared connection to one primary. Derived classes add a way to follow failovers.</summary>
internal class OwnConnectionTopology : DeploymentTopology
{
    public OwnConnectionTopology(
        ConfigurationOptions options, IWriteGuard? guard, IPrimarySource? source = null, AddressFollower? address = null)
    {
        Connecting = ConnectionAttempt.ConnectAsync(options);
        Any = new RedisPrimary(GetConnection, () => options, guard, owner: key => Current.PrimaryOf(key))
        {
            Source = source,
            Address = address,
        };
        Any.Starting = Task.WhenAny(Connecting, Task.Delay(RedisPrimary.DefaultRetryTimeout, Any.Clock));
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
    }

    private ConnectionMultiplexer GetConnection()
    {
        if (Refusal is null && Current == this && Connecting.IsCompletedSuccessfully)
        {
            return Connecting.Result;
        }

        throw new RedisConnectionException(
            ConnectionFailureType.UnableToConnect,
            CommandFlags.None,
            Refusal?.Message ?? "This process has not been able to connect to Redis yet.",
            Connecting.Exception?.InnerException);
    }
}
