using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>The clock by which recurring jobs start. All instances must share it.</summary>
/// <remarks>
/// With their own clocks, an instance that is a day ahead would record an occurrence of tomorrow, and the job would not
/// run until then.
/// </remarks>
internal interface IJobClock
{
    Task<DateTimeOffset> NowAsync(CancellationToken cancellationToken);
}

/// <summary>Reads the clock of the primary that stores the jobs.</summary>
internal sealed class RedisJobClock(RedisDeployment deployment) : IJobClock
{
    public async Task<DateTimeOffset> NowAsync(CancellationToken cancellationToken)
    {
        var time = await deployment.RunAsync(
            HashTag.Default,
            database => database.ExecuteAsync("TIME", [], CommandFlags.DemandMaster),
            repeatable: true,
            cancellationToken)
            .AsReadAsync().ConfigureAwait(false);
        return DateTimeOffset.FromUnixTimeMilliseconds(((long)time[0] * 1000) + ((long)time[1] / 1000));
    }
}
