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
    public Task<DateTimeOffset> NowAsync(CancellationToken cancellationToken)
        => deployment.RunAsync(HashTag.Default, ServerClock.ReadAsync, repeatable: true, cancellationToken).AsReadAsync();
}
