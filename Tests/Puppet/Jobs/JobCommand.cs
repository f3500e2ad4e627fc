using System.Globalization;
using AspireRedis.Coordination;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Puppet.Jobs;

/// <summary>Runs an instance of a service with a recurring job until a test kills it.</summary>
internal static class JobCommand
{
    /// <summary>
    /// Runs a job each second. Each run appends its occurrence and its process id to the list <c>runs</c> in Redis. Arguments:
    /// <c>CONNECTION SECONDS</c>, where the clock of the instance is ahead by this number of seconds.
    /// </summary>
    public static Task RunAsync(string[] arguments)
    {
        var ahead = TimeSpan.FromSeconds(double.Parse(arguments[1], CultureInfo.InvariantCulture));
        return PuppetHost.RunAsync(arguments[0], redis => redis
            .AddRecurringJob<Job>("each-second", "* * * * * *",
                job => (job.Missed, job.RetryDelay, job.Lease.Ttl) = (MissedOccurrences.RunAll, TimeSpan.Zero, TimeSpan.FromSeconds(3)))
            .Services.AddSingleton<TimeProvider>(new SkewedClock(ahead)));
    }

    private sealed class Job(RedisDeployment deployment) : IRecurringJob
    {
        public Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken)
            => deployment.RunAsync("runs", database => database.ListRightPushAsync(
                "runs", string.Create(CultureInfo.InvariantCulture, $"{context.Occurrence.ToUnixTimeSeconds()} {Environment.ProcessId}")),
                repeatable: false, cancellationToken);
    }
}
