using System.Diagnostics;
using System.Globalization;
using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Features.Jobs;

[Trait("Speed", "Long")]
public sealed class KilledInstanceTests
{
    /// <summary>
    /// Five processes share a job that runs each second. Again and again, the test kills the oldest one. The test takes a
    /// minute, or as long as the environment variable <c>JOB_MINUTES</c> specifies.
    /// </summary>
    [Fact]
    public async Task No_job_run_is_missed_or_repeated_even_if_instances_die_and_clocks_differ()
    {
        var minutes = double.Parse(Environment.GetEnvironmentVariable("JOB_MINUTES") ?? "1", CultureInfo.InvariantCulture);
        await using var own = await OwnServers.StartAsync();
        await using var client = await TestHost.StartAsync(own.ConnectionString);
        var instances = new Queue<(ServiceProcess Process, string Ahead)>();
        var interrupted = new HashSet<long>();
        var kills = 0;
        try
        {
            foreach (var ahead in (string[])["0", "2.5", "-2.5", "1", "-1"])
            {
                Start(ahead);
            }
            for (var start = Stopwatch.GetTimestamp(); Stopwatch.GetElapsedTime(start) < TimeSpan.FromMinutes(minutes); kills++)
            {
                var runs = await client.Database.ListLengthAsync("runs");
                await Eventually.TrueAsync(async () => await client.Database.ListLengthAsync("runs") >= runs + 3, "the job runs");
                var (oldest, ahead) = instances.Dequeue();
                oldest.Kill();
                await oldest.DisposeAsync();
                // The next instance reads this record when the lease has expired. It must repeat an attempt that has not ended.
                if (await client.Store.GetAsync<RecurringJobState>("each-second") is { Open: { } open })
                {
                    interrupted.Add(open.Occurrence.ToUnixTimeSeconds());
                }
                Start(ahead);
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
            .Select(run => (Occurrence: long.Parse(run[0], CultureInfo.InvariantCulture), Process: run[1])).ToList();
        Assert.True(all.DistinctBy(run => run.Process).Count() >= Math.Min(kills, 5), "Too few instances have run the job.");
        var occurrences = all.Select(run => run.Occurrence).Distinct().ToList();
        Assert.Equal(Enumerable.Range(0, occurrences.Count).Select(n => occurrences[0] + n), occurrences);
        Assert.Subset(interrupted, all.CountBy(run => run.Occurrence).Where(runs => runs.Value > 1).Select(runs => runs.Key).ToHashSet());

        void Start(string ahead) => instances.Enqueue((PuppetProcess.Start("job", [own.ConnectionString, ahead]), ahead));
    }
}
