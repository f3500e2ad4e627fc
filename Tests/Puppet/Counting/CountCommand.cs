using System.Globalization;
using AspireRedis.Coordination;

namespace AspireRedis.Puppet.Counting;

/// <summary>Increments one counter in each partition until the process is killed.</summary>
/// <remarks>Prints a line for each call: <c>acknowledged ID VALUE TIME</c>, or <c>failed ID EXCEPTION TIME</c>.</remarks>
public static class CountCommand
{
    public const string Acknowledged = "acknowledged";
    public const string Failed = "failed";

    // All counters of a process together make at most 8 calls per second. More would starve the shop on two cores.
    private static readonly TimeSpan s_pausePerCounter = TimeSpan.FromMilliseconds(125);

    /// <summary>Arguments: <c>NAME CONNECTION PARTITIONS DURABILITY</c>.</summary>
    internal static async Task RunAsync(string[] arguments)
    {
        var partitions = int.Parse(arguments[2], CultureInfo.InvariantCulture);
        var durability = Enum.Parse<Durability>(arguments[3]);
        await using var counters = await Counters.StartAsync(arguments[1], partitions, durability);
        var ids = Counters.IdsOf(arguments[0], partitions);

        // The first unexpected exception ends the process.
        await await Task.WhenAny(ids.Select(id => CountAsync(counters, id, s_pausePerCounter * partitions)));
    }

    private static async Task CountAsync(Counters counters, string id, TimeSpan pause)
    {
        var value = 0L;
        while (true)
        {
            try
            {
                value = await counters.IncrementAsync(id, value);
                Print($"{Acknowledged} {id} {value}");
            }
            catch (CoordinationException e)
            {
                Print($"{Failed} {id} {e.GetType().Name}");
            }

            await Task.Delay(pause);
        }
    }

    // The time lets a reader find the call in the logs of the servers.
    private static void Print(string line) => Console.WriteLine($"{line} {TimeProvider.System.GetUtcNow():HH:mm:ss.fff}");
}
