using System.Globalization;
using AspireRedis.Coordination;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Puppet.Jobs;

/// <summary>Runs an instance of a service with a recurring job until a test kills it.</summary>
internal static class JobCommand
{
    /// <summary>
    /// Runs a job each second. Each run appends its occurrence and its fencing token to the list <c>runs</c> in Redis. Arguments:
    /// <c>CONNECTION SECONDS</c>, where the clock of the instance is ahead by this number of seconds.
    /// </summary>
    public static async Task RunAsync(string[] arguments)
    {
        await using var deployment = await RedisDeployment.ConnectAsync(arguments[0]);
        var ahead = TimeSpan.FromSeconds(double.Parse(arguments[1], CultureInfo.InvariantCulture));
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Services.AddSingleton(deployment).AddSingleton<TimeProvider>(new SkewedClock(ahead)).AddRedisCoordinationCore().Services
            .AddRecurringJob<Job>("each-second", "* * * * * *", options: new()
            {
                Missed = MissedOccurrences.RunAll, RetryDelay = TimeSpan.Zero, Lease = new() { Ttl = TimeSpan.FromSeconds(3) },
            });
        using var host = builder.Build();
        await host.RunAsync();
    }

    private sealed class Job(RedisDeployment deployment, ILease lease) : IRecurringJob
    {
        public Task RunAsync(DateTimeOffset occurrence, CancellationToken cancellationToken)
            => deployment.RunAsync("runs", database => database.ListRightPushAsync(
                "runs", string.Create(CultureInfo.InvariantCulture, $"{occurrence.ToUnixTimeSeconds()} {lease.FencingToken}")),
                repeatable: false, cancellationToken);
    }
}
