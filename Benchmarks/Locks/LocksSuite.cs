using System.Globalization;
using AspireRedis.LocalServers;
using AspireRedis.Topology;

namespace AspireRedis.Benchmarks.Locks;

/// <summary>Compares leases with bare script calls. Also measures Redlock, and a lease that 50 clients compete for.</summary>
internal sealed class LocksSuite(Selection selection) : ISuite
{
    private const string NewNamesPart = "new-names";
    private const string FixedNamesPart = "fixed-names";

    public string Name => "locks";

    public IReadOnlyList<Disk> Disks => [Disk.Local, Disk.Slow, Disk.None];

    public IEnumerable<string> Parts => [FixedNamesPart, NewNamesPart];

    public async Task<SuiteResult> RunAsync(bool quick)
    {
        var result = selection.Includes(FixedNamesPart) ? await RunFixedNamesAsync(quick) : new SuiteResult([]);
        if (!selection.Includes(NewNamesPart))
        {
            return result;
        }

        // This part fills its servers with keys, so it has its own.
        var topology = RedisTopology.Create(Disk.Current.Servers);
        await using var redis = await LocalRedis.StartAsync(topology);
        var newNames = await NewNames.RunAsync(topology.ConnectionString, turns: quick ? 15 : 41);
        return result with { Measurements = [.. result.Measurements, .. newNames] };
    }

    public Task WorkAsync(string[] arguments) => ContendedLeases.WorkAsync(arguments);

    private async Task<SuiteResult> RunFixedNamesAsync(bool quick)
    {
        var round = TimeSpan.FromSeconds(quick ? 0.5 : 2);
        var window = TimeSpan.FromSeconds(quick ? 5 : 20);
        var topology = RedisTopology.Create(Disk.Current.Servers);
        await using var redis = await LocalRedis.StartAsync(topology);
        List<Measurement> measurements =
        [
            .. await UncontendedLeases.RunAsync(topology.ConnectionString, 1, round),
            .. await UncontendedLeases.RunAsync(topology.ConnectionString, 50, round),
        ];
        if (topology.Replicas.Count > 0)
        {
            measurements.AddRange(await UncontendedLeases.RunDurableAsync(topology.ConnectionString, topology.Replicas.Count, round));
        }
        var spread = await ContendedAsync("4 processes", 4);
        var local = await ContendedAsync("one process", 1);
        measurements.AddRange(spread.Measurements("lease.contended50"));
        measurements.AddRange(local.Measurements("lease.contended50.local"));
        measurements.Add(await RedlockRounds.RunAsync(round));
        List<ContendedResult> contended = [spread, local];
        foreach (var dotNet in DotNetPeer.All)
        {
            measurements.AddRange(await UncontendedLeases.RunAsync(dotNet, topology.ConnectionString, 1, round));
            measurements.AddRange(await UncontendedLeases.RunAsync(dotNet, topology.ConnectionString, 50, round));
            var result = await ContendedAsync(dotNet.Name, 4, dotNet.Name);
            measurements.AddRange(result.Measurements($"peer.{dotNet.Name.ToLowerInvariant()}.contended50"));
            contended.Add(result);
        }
        if (await NpmRedlock.RunAsync(topology.Primary.Port, 4, window) is { } peer)
        {
            measurements.AddRange(peer.Measurements("peer.redlock-npm.contended50"));
            contended.Add(peer);
        }
        return new SuiteResult(measurements) { Charts = [.. LeaseCharts.Of(contended)] };

        Task<ContendedResult> ContendedAsync(string name, int processes, params string[] library)
            => ContendedLeases.RunAsync(name, processes, window, (contenders, start, length)
            => Worker.Start(this, [topology.ConnectionString, Text(contenders), Text(start), Text(length.TotalSeconds), .. library]));
    }

    private static string Text(IFormattable value) => value.ToString(null, CultureInfo.InvariantCulture);
}
