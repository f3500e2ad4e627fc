using System.Globalization;
using AspireRedis.Coordination;
using AspireRedis.LocalServers;
using AspireRedis.Topology;
using Microsoft.Extensions.Logging.Abstractions;

namespace AspireRedis.Puppet.Holding;

/// <summary>
/// Commands that hold a resource, such as a lease, until a test kills or suspends the process. They print "holding" once they hold the
/// resource.
/// </summary>
internal static class HoldingCommands
{
    private static readonly TimeSpan s_childBound = TimeSpan.FromSeconds(30);

    /// <summary>Holds a lease and renews it. Arguments: <c>CONNECTION KEY TTL_MS</c>.</summary>
    public static async Task LeaseAsync(string[] arguments)
    {
        await using var deployment = await ConnectAsync(arguments[0]);
        var ttl = TimeSpan.FromMilliseconds(int.Parse(arguments[2], CultureInfo.InvariantCulture));
        await HoldAsync(Leases(deployment), arguments[1], new LeaseOptions { Ttl = ttl });
    }

    /// <summary>
    /// Waits for the same lease in several concurrent calls. The first call that acquires the lease keeps it. Arguments: <c>CONNECTION KEY
    /// WAITERS</c>.
    /// </summary>
    public static async Task QueueAsync(string[] arguments)
    {
        await using var deployment = await ConnectAsync(arguments[0]);
        var leases = Leases(deployment);
        var waiters = int.Parse(arguments[2], CultureInfo.InvariantCulture);
        await Task.WhenAll(Enumerable.Range(0, waiters).Select(
            _ => HoldAsync(leases, arguments[1], new LeaseOptions { WaitTimeout = TimeSpan.FromHours(1) })));
    }

    /// <summary>
    /// Holds permits from a concurrency limiter and renews them. Arguments: <c>CONNECTION POLICY LIMIT PERMITS TTL_MS</c>.
    /// </summary>
    public static async Task PermitsAsync(string[] arguments)
    {
        await using var deployment = await ConnectAsync(arguments[0]);
        await using var limiters = new RedisRateLimiters(deployment);
        await using var limiter = limiters.Create(
            new ConcurrencyLimit
            {
                Policy = arguments[1],
                PermitLimit = int.Parse(arguments[2], CultureInfo.InvariantCulture),
                LeaseTtl = TimeSpan.FromMilliseconds(int.Parse(arguments[4], CultureInfo.InvariantCulture)),
                DecisionTimeout = TimeSpan.FromSeconds(5),
            },
            "x");
        using var lease = await limiter.AcquireAsync(int.Parse(arguments[3], CultureInfo.InvariantCulture));
        Console.WriteLine($"{(lease.IsAcquired ? "holding" : "refused")} {arguments[3]}");
        await Task.Delay(Timeout.Infinite);
    }

    /// <summary>Consumes a stream with a handler that never returns. Arguments: <c>CONNECTION STREAM GROUP</c>.</summary>
    public static Task ConsumeAsync(string[] arguments) => PuppetHost.RunAsync(arguments[0], redis => redis
        .ConfigureEvent<Numbered>(events => events.Stream = arguments[1])
        .AddHandler<Numbered, StuckHandler>(arguments[2], group => group.MinIdle = TimeSpan.FromSeconds(1)));

    /// <summary>Starts a child process, suspends it and prints its process ID. Arguments: <c>LOG_FILE</c>.</summary>
    public static async Task ChildAsync(string[] arguments)
    {
        using var child = ChildProcess.Start("sh", ["-c", "echo up; exec sleep 600"], arguments[0]);
        await Poll.UntilAsync(
            _ => Task.FromResult(child.LogTail().Contains("up", StringComparison.Ordinal) ? null : "no output"),
            s_childBound, "the child process is running");
        child.Freeze();
        Console.WriteLine($"holding {child.Id}");
        await Task.Delay(Timeout.Infinite);
    }

    /// <summary>Reserves a free port and prints it, but does not listen on it.</summary>
    public static Task PortAsync()
    {
        Console.WriteLine($"holding {PortAllocator.Next()}");
        return Task.Delay(Timeout.Infinite);
    }

    private static Task<RedisDeployment> ConnectAsync(string connectionString)
        => RedisDeployment.ConnectAsync(connectionString);

    private static RedisLeaseProvider Leases(RedisDeployment deployment)
        => new(deployment, TimeProvider.System, NullLogger<RedisLeaseProvider>.Instance);

    private static async Task HoldAsync(RedisLeaseProvider leases, string resource, LeaseOptions options)
    {
        await using var lease = await leases.AcquireAsync(resource, options);
        Console.WriteLine($"holding {lease.FencingToken}");
        await Task.Delay(Timeout.Infinite);
    }

    private sealed class StuckHandler : IEventHandler<Numbered>
    {
        public Task HandleAsync(Numbered message, EventContext context, CancellationToken cancellationToken)
        {
            Console.WriteLine($"holding {message.Number}");
            return Task.Delay(Timeout.Infinite, cancellationToken);
        }
    }
}
