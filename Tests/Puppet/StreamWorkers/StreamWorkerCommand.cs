using System.Globalization;
using AspireRedis.Coordination;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Puppet.StreamWorkers;

/// <summary>Runs a consumer until it kills its own process at a given point, or until a test kills it.</summary>
internal static class StreamWorkerCommand
{
    /// <summary>
    /// Arguments: <c>state|mail CONNECTION STREAM MAIL_FOLDER CRASH_POINT NTH</c>. The first argument is also the name of the
    /// consumer group.
    /// </summary>
    public static Task RunAsync(string[] arguments)
    {
        var (kind, stream, folder) = (arguments[0], arguments[2], arguments[3]);
        var crash = new PlannedCrash(Enum.Parse<CrashPoint>(arguments[4]), int.Parse(arguments[5], CultureInfo.InvariantCulture));
        WorkItem.Decoded = () => crash.Reached(CrashPoint.AfterRead);

        return PuppetHost.RunAsync(arguments[1], redis =>
        {
            // Several tests use one server. If their workers shared a name, the release check would refuse all but the first.
            redis.Configure(options => options.ApplicationName = $"{kind}-{stream}");
            redis.ConfigureEvent<WorkItem>(events => events.Stream = stream).Services.AddSingleton(crash)
                .AddScoped(services => new MailHandler(services.GetRequiredService<RedisDeployment>(), folder, crash));
            _ = kind == "state" ? redis.AddHandler<WorkItem, StateHandler>(kind, Configure)
                : redis.AddHandler<WorkItem, MailHandler>(kind, Configure);
        });

        void Configure(ConsumerGroupOptions group)
        {
            group.MinIdle = TimeSpan.FromSeconds(1);
            group.BatchSize = 20;
            group.MaxDeliveries = 1000;
            group.CommitInDefaultPartition<WorkItem>();
        }
    }
}
