using System.Globalization;
using AspireRedis.Coordination;
using AspireRedis.Puppet.Holding;

namespace AspireRedis.Puppet.StreamWorkers;

/// <summary>Runs a consumer for a stream with partitions until a test kills it.</summary>
internal static class PartitionWorkerCommand
{
    /// <summary>
    /// Prints "holding" when it handles the first event. The consumer group is named <c>g</c>. Arguments: <c>CONNECTION STREAM PARTITIONS
    /// MIN_IDLE_MS</c>.
    /// </summary>
    public static Task RunAsync(string[] arguments)
    {
        var partitions = int.Parse(arguments[2], CultureInfo.InvariantCulture);
        var minIdle = TimeSpan.FromMilliseconds(int.Parse(arguments[3], CultureInfo.InvariantCulture));
        return PuppetHost.RunAsync(arguments[0], redis => redis
            .ConfigureEvent<Numbered>(events => events.Stream = arguments[1])
            .ConfigureEvent<Numbered>(events => Numbered.Partition(events, partitions))
            .Record<Progress>(record => record.Name(Progress.NameOf(arguments[1])).Options.Partitions = new("numbers", partitions))
            .AddHandler<Numbered, ProgressHandler>("g", group => group.MinIdle = minIdle));
    }

    private sealed class ProgressHandler : IEventHandler<Numbered>
    {
        private static int s_announced;

        public Task HandleAsync(Numbered message, EventContext context, CancellationToken cancellationToken)
        {
            if (Interlocked.Exchange(ref s_announced, 1) == 0)
            {
                Console.WriteLine($"holding {message.Number}");
            }
            return Progress.AdvanceAsync(context, message, cancellationToken);
        }
    }
}
