using System.Diagnostics;
using AspireRedis.Coordination;

namespace AspireRedis.Benchmarks.Locks;

/// <summary>
/// Compares the rate of free locks with that of DistributedLock. Each call has a new name, as with one lock for each order. Both
/// libraries use their default options, so only ours waits for any replicas.
/// </summary>
internal static class NewNames
{
    private const int Callers = 50;

    private static readonly TimeSpan s_turn = TimeSpan.FromSeconds(0.5);

    public static async Task<IReadOnlyList<Measurement>> RunAsync(string connectionString, int turns)
    {
        await using var client = await LockClient.ConnectAsync(connectionString, durability: null);
        var acquirePeer = DotNetPeer.DistributedLock.Connect(client.Database.Multiplexer);
        var lastName = 0L;
        await RateAsync(2 * Round.WarmUp, OursAsync);
        await RateAsync(2 * Round.WarmUp, PeerAsync);

        List<(double Ours, double Peer)> rates = [];
        for (var turn = 0; turn < turns; turn++)
        {
            rates.Add((await RateAsync(s_turn, OursAsync), await RateAsync(s_turn, PeerAsync)));
            Console.WriteLine($"  new names: {rates[^1].Ours:0} a second, DistributedLock {rates[^1].Peer:0}");
        }

        return
        [
            new Measurement("lease.new_names50.rate", Statistics.Median([.. rates.Select(rate => rate.Ours)]), "1/s"),
            new Measurement("lease.new_names50.rate.ratio", Statistics.Median([.. rates.Select(rate => rate.Ours / rate.Peer)]), "1"),
        ];

        string NextName() => $"lock:order:{Interlocked.Increment(ref lastName)}";

        async Task OursAsync(int worker)
        {
            await using var lease = await client.Leases.AcquireAsync(NextName());
        }

        async Task PeerAsync(int worker)
        {
            await using var taken = await acquirePeer(NextName());
        }
    }

    private static async Task<double> RateAsync(TimeSpan length, Func<int, Task> action)
    {
        var start = Stopwatch.GetTimestamp();
        var calls = await Round.RunAsync(Callers, length, action);
        return calls.Count / Stopwatch.GetElapsedTime(start).TotalSeconds;
    }
}
