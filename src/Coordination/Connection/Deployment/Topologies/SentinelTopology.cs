using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Connects to the primary that the Sentinels report.</summary>
internal sealed class SentinelTopology : OwnConnectionTopology
{
    private readonly SentinelFollower _follower;

    public SentinelTopology(ConfigurationOptions options, SentinelFollower follower, IWriteGuard? guard)
        : base(options, guard, follower)
    {
        _follower = follower;
        guard?.Switched += follower.OnRegionSwitched;
    }

    public override async ValueTask DisposeAsync()
    {
        await base.DisposeAsync().ConfigureAwait(false);
        await _follower.DisposeAsync().ConfigureAwait(false);
    }
}
