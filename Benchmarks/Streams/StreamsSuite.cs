using System.Globalization;
using AspireRedis.LocalServers;
using AspireRedis.Topology;

namespace AspireRedis.Benchmarks.Streams;

/// <summary>
/// Compares consumer groups on a single primary with bare StackExchange.Redis loops, and with <c>bullmq</c> and Wolverine.
/// </summary>
internal sealed class StreamsSuite(Selection selection) : ISuite
{
    public string Name => "streams";

    public IReadOnlyList<Disk> Disks => [Disk.Local, Disk.Slow, Disk.None];

    public IEnumerable<string> Parts => ["empty", "committing", "peers"];

    public async Task<SuiteResult> RunAsync(bool quick)
    {
        var topology = RedisTopology.Create(Disk.Current.Servers);
        await using var redis = await LocalRedis.StartAsync(topology);
        var result = selection.Includes("empty") ? await MeasureEmptyHandlerAsync(topology, quick) : new SuiteResult([]);
        var committing = await MeasureCommittingHandlerAsync(topology, rounds: quick ? 3 : 9);
        return result with { Measurements = [.. result.Measurements, .. committing] };
    }

    private async Task<List<Measurement>> MeasureCommittingHandlerAsync(RedisTopology topology, int rounds)
    {
        // Wolverine's local queue takes at most 10,000 messages.
        const int Backlog = 8000;
        List<Measurement> measurements = [];
        if (selection.Includes("committing"))
        {
            var rate = await CommittingDrain.RunAsync(topology.ConnectionString, Backlog, rounds);
            measurements.Add(new("stream.committing.drain.rate", rate, "1/s"));
        }

        if (!selection.Includes("peers"))
        {
            return measurements;
        }

        if (await BullMq.RunCommittingAsync(topology.Primary.Port, Backlog, rounds) is { } rates)
        {
            measurements.Add(new("peer.bullmq.committing.drain.rate", Statistics.Median(rates), "1/s"));
        }

        var ofWolverine = await WolverineDrain.RunAsync(Disk.Current.Servers.Replicas, Backlog, rounds);
        return [.. measurements, new("peer.wolverine.committing.drain.rate", ofWolverine, "1/s")];
    }

    private async Task<SuiteResult> MeasureEmptyHandlerAsync(RedisTopology topology, bool quick)
    {
        var window = TimeSpan.FromSeconds(quick ? 4 : 15);
        var backlog = quick ? 50_000 : 1_000_000;
        var drain = await StreamDrain.RunAsync(topology.ConnectionString, backlog, rounds: 3);
        var ordered = await StreamDrain.RunAsync(topology.ConnectionString, backlog, rounds: 3, orderingKeys: backlog);
        var delivery = await StreamDelivery.RunAsync(this, topology.ConnectionString, window, rounds: quick ? 3 : 5);
        var peer = await BullMq.RunAsync(topology.Primary.Port, jobs: quick ? 20_000 : 100_000, window);
        var memory = await StreamMemory.RunAsync(this, topology.ConnectionString, TimeSpan.FromSeconds(quick ? 20 : 600));
        List<Measurement> measurements =
        [
            new("stream.drain.ratio", drain.Ratio, "1"),
            new("stream.ordered.drain.ratio", ordered.Ratio, "1"),
            new("stream.drain.rate", drain.Ours, "1/s"),
            new("bare.drain.rate", drain.Bare, "1/s"),
            new("stream.delivery.p50.ratio", delivery.Ratio, "1"),
            new("stream.delivery.p50.ms", Statistics.Median(delivery.Ours), "ms"),
            new("bare.delivery.p50.ms", Statistics.Median(delivery.Bare), "ms"),
            new("stream.delivery.p99.ms", Statistics.Percentile(delivery.Ours, 0.99), "ms"),
            new("bare.delivery.p99.ms", Statistics.Percentile(delivery.Bare, 0.99), "ms"),
            new("stream.memory.growth", memory.ResidentGrowth, "MB"),
            new("stream.memory.managed_growth", memory.ManagedGrowth, "MB"),
        ];
        if (peer is not null)
        {
            measurements.Add(new("peer.bullmq.drain.rate", peer.Rate, "1/s"));
            measurements.Add(new("peer.bullmq.delivery.p50.ms", Statistics.Median(peer.Delivery), "ms"));
        }
        return new SuiteResult(measurements) { Charts = [StreamCharts.Drain(drain, peer), StreamCharts.Delivery(delivery, peer),
            StreamCharts.Memory(memory)] };
    }

    public Task WorkAsync(string[] arguments) => arguments switch
    {
        ["memory", var connection, var key, var seconds] => StreamMemory.WorkAsync(
            connection, key, TimeSpan.FromSeconds(double.Parse(seconds, CultureInfo.InvariantCulture))),
        [var kind, var connection, var key, var count] => StreamDelivery.WorkAsync(
            kind, connection, key, int.Parse(count, CultureInfo.InvariantCulture)),
        _ => throw new ArgumentException("Unknown work."),
    };
}
