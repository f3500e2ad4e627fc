using System.Collections.Concurrent;
using AspireRedis.Coordination;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Puppet.Holding;

/// <summary>Starts each kind of work that has a deadline, and then breaks the thread pool or the telemetry.</summary>
internal static class StarveCommand
{
    private const int KindsOfWork = 7;

    private static readonly TimeSpan s_ttl = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan s_timeLimit = TimeSpan.FromSeconds(8);
    private static readonly TimeSpan s_never = TimeSpan.FromMinutes(10);

    // The token of the latest attempt of each kind of work.
    private static readonly ConcurrentDictionary<string, CancellationToken> s_tokens = [];
    private static volatile bool s_isPoolBlocked;

    /// <summary>
    /// Blocks all threads of the pool forever, and prints "cancelled NAME" for each token that reports its cancellation.
    /// Argument: <c>CONNECTION</c>.
    /// </summary>
    public static void Run(string[] arguments)
    {
        var tokens = StartWork(arguments[0], logger: null);
        BlockThreadPool();
        PrintCancellations(tokens);
    }

    /// <summary>
    /// Breaks the logger and the listeners, and prints "broken". After all cancellations, prints "resumed" when the work runs
    /// again. It repairs only telemetry that blocks. Arguments: <c>CONNECTION block|throw</c>.
    /// </summary>
    public static void RunWithFaultyTelemetry(string[] arguments)
    {
        var blocks = arguments[1] == "block";
        using var telemetry = new FaultyTelemetry(blocks);
        var listeners = telemetry.AddListeners();
        var tokens = StartWork(arguments[0], telemetry);
        telemetry.Break();
        Console.WriteLine("broken");
        PrintCancellations(tokens);

        if (blocks)
        {
            telemetry.Repair();
        }

        string[] resuming = ["lock", "leader", "job", "ordered"];
        SpinWait.SpinUntil(() => resuming.All(name => !s_tokens[name].IsCancellationRequested));
        Console.WriteLine("resumed");
        GC.KeepAlive(listeners);
    }

    private static KeyValuePair<string, CancellationToken>[] StartWork(string connection, ILoggerProvider? logger)
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Configuration["ConnectionStrings:redis"] = connection;
        if (logger is not null)
        {
            builder.Logging.AddProvider(logger);
        }

        AddWork(builder.Services.AddRedisCoordinationCore().Configure(options => options.ApplicationName = "Puppet"));
        var host = builder.Build();
        host.Start();
        var events = host.Services.GetRequiredService<IEventPublisher>();
        events.PublishAsync(new Numbered(1)).GetAwaiter().GetResult();
        events.PublishAsync(new Unordered()).GetAwaiter().GetResult();

        SpinWait.SpinUntil(() => s_tokens.Count == KindsOfWork && !s_tokens.Values.Any(token => token.IsCancellationRequested));
        return s_tokens.ToArray();
    }

    private static void PrintCancellations(KeyValuePair<string, CancellationToken>[] tokens)
    {
        foreach (var (name, token) in tokens)
        {
            token.WaitHandle.WaitOne();
            Console.WriteLine($"cancelled {name}");
        }
    }

    private static void AddWork(RedisCoordinationBuilder redis)
    {
        const string EachSecond = "* * * * * *";
        redis.Services.AddHostedService<LockHolder>();
        redis.ConfigureEvent<Numbered>(events => events.OrderingKey = _ => "same");
        redis.AddHandler<Numbered, Handler>("ordered", group => group.MinIdle = s_ttl);
        redis.AddHandler<Unordered, Handler>("timeout", group => group.HandlerTimeout = s_timeLimit);
        redis.AddHandler<Unordered, Handler>("limited", group =>
        {
            group.MinIdle = s_ttl;
            group.MaxGroupConcurrency = 1;
        });
        redis.AddLeaderService<Leader>("leader", lease => lease.Ttl = s_ttl);
        redis.AddRecurringJob<Job>("job", EachSecond, job => job.Lease.Ttl = s_ttl);
        redis.AddRecurringJob<Job>("time-limit", EachSecond, job =>
        {
            job.Lease.Ttl = s_never;
            job.TimeLimit = s_timeLimit;
        });
    }

    private static void BlockThreadPool()
    {
        s_isPoolBlocked = true;
        var threads = Environment.ProcessorCount;
        ThreadPool.SetMinThreads(threads, threads);
        ThreadPool.SetMaxThreads(threads, threads);
        for (var i = 0; i < threads; i++)
        {
            ThreadPool.QueueUserWorkItem(_ => Thread.Sleep(Timeout.Infinite));
        }
    }

    private static Task WorkAsync(string name, CancellationToken token)
    {
        // If this callback ran on the deadline thread, the other tokens would never be cancelled.
        token.Register(BlockUnlessOnThreadPool);
        s_tokens[name] = token;
        return Task.Delay(Timeout.Infinite, token);
    }

    private static void BlockUnlessOnThreadPool()
    {
        if (!Thread.CurrentThread.IsThreadPoolThread && s_isPoolBlocked)
        {
            Thread.Sleep(Timeout.Infinite);
        }
    }

    [RedisName("unordered")]
    private sealed record Unordered;

    private sealed class Handler : IEventHandler<Numbered>, IEventHandler<Unordered>
    {
        public Task HandleAsync(Numbered message, EventContext context, CancellationToken cancellationToken)
            => WorkAsync(context.Group, cancellationToken);

        public Task HandleAsync(Unordered message, EventContext context, CancellationToken cancellationToken)
            => WorkAsync(context.Group, cancellationToken);
    }

    private sealed class Job : IRecurringJob
    {
        public Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken)
            => WorkAsync(context.Name, cancellationToken);
    }

    private sealed class Leader : BackgroundService
    {
        protected override Task ExecuteAsync(CancellationToken stoppingToken) => WorkAsync("leader", stoppingToken);
    }

    private sealed class LockHolder(ILeaseProvider leases) : BackgroundService
    {
        protected override async Task ExecuteAsync(CancellationToken stoppingToken)
        {
            // On a busy machine, the lease can expire before the test has begun.
            while (true)
            {
                await HoldAsync(stoppingToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                await Task.Delay(TimeSpan.FromMilliseconds(100), stoppingToken);
            }
        }

        private async Task HoldAsync(CancellationToken stoppingToken)
        {
            await using var lease = await leases.AcquireAsync("lock", new LeaseOptions { Ttl = s_ttl }, stoppingToken);
            await WorkAsync("lock", lease.LostToken);
        }
    }
}
