using AspireRedis.Coordination;

/// <summary>Acquires the lock again and again, and holds it for a few seconds each time.</summary>
internal sealed class Contender([FromKeyedServices("locks")] ILeaseProvider redlock, ILogger<Contender> logger) : BackgroundService
{
    public static readonly TimeSpan Ttl = TimeSpan.FromSeconds(3);

    private static readonly TimeSpan s_workPeriod = TimeSpan.FromSeconds(4);
    private static readonly TimeSpan s_restPeriod = TimeSpan.FromSeconds(1);

    /// <summary>Gets the fencing token of the current lease; null while this contender has none.</summary>
    public long? FencingToken { get; private set; }

    /// <summary>Gets a value indicating whether the last attempt has failed because too few servers voted.</summary>
    public bool LacksMajority { get; private set; }

    private async Task TakeTurnAsync(CancellationToken stoppingToken)
    {
        // The lease is granted when a majority of the five servers has voted for it.
        var options = new LeaseOptions { Ttl = Ttl, WaitTimeout = Ttl };
        await using var lease = await redlock.TryAcquireAsync("nightly-report", options, stoppingToken);
        if (lease is null)
        {
            return;
        }

        logger.LogInformation("Acquired the lock with the fencing token {FencingToken}.", lease.FencingToken);
        FencingToken = lease.FencingToken;
        LacksMajority = false;

        // The work must stop if a majority of the servers no longer renews the lease.
        using var working = CancellationTokenSource.CreateLinkedTokenSource(lease.LostToken, stoppingToken);
        await Task.Delay(s_workPeriod, working.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        FencingToken = null;
    }

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        while (!stoppingToken.IsCancellationRequested)
        {
            try
            {
                await TakeTurnAsync(stoppingToken);
                LacksMajority = false;
            }
            catch (NoQuorumException e)
            {
                logger.Log(LacksMajority ? LogLevel.Debug : LogLevel.Warning, "{Reason}", e.Message);
                LacksMajority = true;
            }

            await Task.Delay(s_restPeriod, stoppingToken);
        }
    }
}
