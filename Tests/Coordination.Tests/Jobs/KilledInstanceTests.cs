using System.Diagnostics;
using System.Globalization;
using AspireRedis.Coordination.Tests.Support;
using AspireRedis.Testing;

namespace AspireRedis.Coordination.Tests.Jobs;

[Trait("Category", "Long")]
public sealed class KilledInstanceTests
{
    /// <summary>
    /// Five processes share a job that runs each second. Again and again, the test kills the one that runs the job. The test takes a
    /// minute, or as long as the environment variable <c>JOB_MINUTES</c> specifies.
    /// </summary>
    [Fact]
    public async Task No_occurrence_is_missed_or_repeated_although_instances_die_and_clocks_differ()
    {
        var minutes = double.Parse(Environment.GetEnvironmentVariable("JOB_MINUTES") ?? "1", CultureInfo.InvariantCulture);
        await using var own = await OwnServers.StartAsync();
        await using var client = await TestClient.ConnectAsync(own.ConnectionString);
        var instances = new Queue<(ServiceProcess Process, string Ahead)>();
        var interrupted = new HashSet<long>();
        var kills = 0;
        try
        {
            // Each instance joins the queue for the lease before the next one starts. So the oldest instance runs the job.
            foreach (var ahead in (string[])["0", "2.5", "-2.5", "1", "-1"])
            {
                await StartAsync(ahead);
            }
            for (var start = Stopwatch.GetTimestamp(); Stopwatch.GetElapsedTime(start) < TimeSpan.FromMinutes(minutes); kills++)
            {
                var runs = await client.Database.ListLengthAsync("runs");
                await Eventually.TrueAsync(async () => await client.Database.ListLengthAsync("runs") >= runs + 3, "the job runs");
                var (oldest, ahead) = instances.Dequeue();
                oldest.Kill();
                await oldest.DisposeAsync();
                // The next instance reads this record when the lease has expired. It must repeat an attempt that has not ended.
                var record = await client.Database.HashGetAsync("job:each-second:last", ["occurrence", "attempts"]);
                if ((int)record[1] > 0)
                {
                    interrupted.Add(DateTimeOffset.Parse((string)record[0]!, CultureInfo.InvariantCulture).ToUnixTimeSeconds());
                }
                await StartAsync(ahead);
            }
        }
        finally
        {
            foreach (var (process, _) in instances)
            {
                await process.DisposeAsync();
            }
        }

        var all = (await client.Database.ListRangeAsync("runs")).Select(run => ((string)run!).Split(' '))
            .Select(run => (Occurrence: long.Parse(run[0], CultureInfo.InvariantCulture), Token: run[1])).ToList();
        Assert.True(all.DistinctBy(run => run.Token).Count() >= Math.Min(kills, 5), "Too few instances have run the job.");
        var occurrences = all.Select(run => run.Occurrence).Distinct().ToList();
        Assert.Equal(Enumerable.Range(0, occurrences.Count).Select(n => occurrences[0] + n), occurrences);
        Assert.Subset(interrupted, all.CountBy(run => run.Occurrence).Where(runs => runs.Value > 1).Select(runs => runs.Key).ToHashSet());

        async Task StartAsync(string ahead)
        {
            instances.Enqueue((PuppetProcess.Start("job", [own.ConnectionString, ahead]), ahead));
            await Eventually.TrueAsync(async () => await client.Database.KeyExistsAsync("job:each-second:{default}")
                && await client.QueuedAsync("job:each-second") >= instances.Count - 1, "the instance waits for the lease");
        }
    }
}
