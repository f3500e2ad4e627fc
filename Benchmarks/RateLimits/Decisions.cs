namespace AspireRedis.Benchmarks.RateLimits;

/// <summary>
/// Compares the time of a permitted request with two bare script calls on the same connection, and alternates between them. The first
/// script is a simple counter, the cheapest possible limit. The second is the limit's own script, which shows the overhead of the limiter
/// around it.
/// </summary>
internal static class Decisions
{
    // High enough to permit every request.
    private const int Permits = 100_000_000;

    private static readonly TimeSpan s_time = TimeSpan.FromMinutes(1);

    public static async Task<IReadOnlyList<Measurement>> RunAsync(
        string connectionString, LimitKind kind, int concurrency, TimeSpan round, string target)
    {
        await using var client = await LimitClient.ConnectAsync(connectionString);
        await client.PrepareAsync();
        var limiters = Enumerable.Range(0, concurrency).Select(i => kind.Create(client, $"decisions-{concurrency}-{i}", Permits, s_time)).ToList();
        var own = kind.Limit?.Invoke(Permits, s_time);
        Func<int, Task>[] actions = own is null ? [client.CountAsync, DecideAsync]
            : [client.CountAsync, DecideAsync, worker => client.CallAsync(own, worker)];
        await Round.MediansAsync(concurrency, Round.WarmUp, actions);
        List<double> ratios = [], overheads = [];
        for (var i = 0; i < 5; i++)
        {
            var times = await Round.MediansAsync(concurrency, round, actions);
            Console.WriteLine($"  {kind.Name} at {concurrency}: decision p50 {times[1] * 1000:0} us, script call {times[0] * 1000:0} us");
            ratios.Add(times[1] / times[0]);
            overheads.Add(times[1] / times[^1]);
        }
        var rate = (await Round.RunAsync(concurrency, round, DecideAsync)).Count / round.TotalSeconds;
        limiters.ForEach(l => l.Dispose());
        var at = concurrency == 1 ? "" : $".c{concurrency}";
        List<Measurement> measurements = [new($"{kind.Name}.p50.ratio{at}", Statistics.Median(ratios), "1", target)];
        if (own is not null)
        {
            measurements.Add(new($"{kind.Name}.own_script.p50.ratio{at}", Statistics.Median(overheads), "1", ""));
        }
        measurements.Add(new($"{kind.Name}.rate{at}", rate, "1/s", "reported"));
        return measurements;

        async Task DecideAsync(int worker)
        {
            using var lease = await limiters[worker].AcquireAsync();
            if (!lease.IsAcquired)
            {
                throw new InvalidOperationException("A decision within the limit was not permitted.");
            }
        }
    }
}
