using System.Globalization;
using StackExchange.Redis;

namespace AspireRedis.Benchmarks.Orders;

/// <summary>The resources that a primary has used so far, according to <c>INFO</c>.</summary>
/// <param name="Cpu">The user and system processor time in seconds.</param>
/// <param name="Commands">The number of commands, including those in scripts.</param>
/// <param name="Memory">The memory of the data in bytes.</param>
/// <param name="ByCommand">The number of calls and their duration by command. The duration of a script includes the commands in it.</param>
internal sealed record OrderCosts(
    double Cpu, long Commands, long Memory, IReadOnlyDictionary<string, (long Calls, long Microseconds)> ByCommand)
{
    /// <summary>Gets the bytes that one primary has received.</summary>
    public long InputBytes { get; private init; }

    public static async Task<OrderCosts> ReadAsync(IServer server)
    {
        var commands = (await server.InfoAsync("commandstats")).SelectMany(g => g)
            .ToDictionary(p => p.Key["cmdstat_".Length..], p => (Calls: Field(p.Value, "calls"), Microseconds: Field(p.Value, "usec")));
        var cpu = (await server.InfoAsync("cpu")).SelectMany(g => g).ToDictionary(p => p.Key, p => p.Value);
        var memory = (await server.InfoAsync("memory")).SelectMany(g => g).ToDictionary(p => p.Key, p => p.Value);
        var stats = (await server.InfoAsync("stats")).SelectMany(g => g).ToDictionary(p => p.Key, p => p.Value);
        return new OrderCosts(
            double.Parse(cpu["used_cpu_user"], CultureInfo.InvariantCulture) + double.Parse(cpu["used_cpu_sys"], CultureInfo.InvariantCulture),
            // Leaves out the INFO commands of this benchmark.
            commands.Where(c => !c.Key.StartsWith("info", StringComparison.Ordinal)).Sum(c => c.Value.Calls),
            // Leaves out the buffers for replicas and clients, which have limits of their own.
            Bytes("used_memory") - Bytes("mem_total_replication_buffers") - Bytes("mem_clients_normal"), commands)
        {
            InputBytes = long.Parse(stats["total_net_input_bytes"], CultureInfo.InvariantCulture),
        };

        long Bytes(string name) => long.Parse(memory[name], CultureInfo.InvariantCulture);
    }

    /// <summary>Adds the costs of two primaries.</summary>
    public static OrderCosts operator +(OrderCosts one, OrderCosts other)
        => new(one.Cpu + other.Cpu, one.Commands + other.Commands, one.Memory + other.Memory, one.ByCommand.Concat(other.ByCommand)
            .GroupBy(c => c.Key, c => c.Value).ToDictionary(c => c.Key, c => (c.Sum(v => v.Calls), c.Sum(v => v.Microseconds))));

    /// <summary>Formats the most frequent commands between two readings, with their number and duration for each order.</summary>
    public string Profile(OrderCosts before, int orders)
    {
        return string.Join(", ", ByCommand.Select(c => (c.Key, Calls: Per(c.Value.Calls, before.ByCommand.GetValueOrDefault(c.Key).Calls),
                Microseconds: Per(c.Value.Microseconds, before.ByCommand.GetValueOrDefault(c.Key).Microseconds)))
            .Where(c => c.Calls >= 0.05).OrderByDescending(c => c.Calls)
            .Select(c => string.Create(CultureInfo.InvariantCulture, $"{c.Key} {c.Calls:0.0} ({c.Microseconds:0})")));

        double Per(long now, long then) => (now - then) / (double)orders;
    }

    private static long Field(string value, string name)
        => long.Parse(value.Split(',').Select(f => f.Split('=', 2)).First(f => f[0] == name)[1], CultureInfo.InvariantCulture);
}
