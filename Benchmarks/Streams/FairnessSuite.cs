using System.Collections.Concurrent;
using System.Diagnostics;
using System.Globalization;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using AspireRedis.Topology;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Benchmarks.Streams;

/// <summary>Measures how long 1,000 quiet tenants wait for two instances while another tenant has 100,000 events.</summary>
internal sealed class FairnessSuite : ISuite
{
    private const string Busy = "busy";
    private const int Backlog = 100_000;
    private const int QuietTenants = 1000;
    private const int QuietPerSecond = 200;

    private static readonly TimeSpan s_bound = TimeSpan.FromMinutes(2);
    private static readonly TimeSpan s_endpointTime = TimeSpan.FromMilliseconds(5);

    private enum Scenario { Alone, Working, Hanging, Limited }

    public string Name => "fairness";

    public IReadOnlyList<Disk> Disks => [Disk.Local, Disk.Slow, Disk.None];

    public async Task<SuiteResult> RunAsync(bool quick)
    {
        var topology = RedisTopology.Create(Disk.Current.Servers);
        await using var redis = await LocalRedis.StartAsync(topology);
        var connection = $"{topology.ConnectionString},allowAdmin=true";
        var events = QuietPerSecond * (quick ? 5 : 15);

        // The first run is a warm-up.
        await RunAsync(connection, Scenario.Alone, QuietTenants);
        List<Measurement> measurements = [];
        var worst = 0.0;
        foreach (var scenario in new[] { Scenario.Working, Scenario.Hanging, Scenario.Limited })
        {
            var result = await RunAsync(connection, scenario, events);
            var name = $"fair.{scenario}".ToLower(CultureInfo.InvariantCulture);
            worst = Math.Max(worst, result.P99);
            measurements.Add(new($"{name}.p99.ms", result.P99, "ms"));
            measurements.Add(new($"{name}.burst.p99.ms", result.P99DuringBurst, "ms"));
            measurements.Add(new($"{name}.commands", result.Commands, "1/s"));
        }

        // This run comes last, because a cold process would make the ratio look better.
        var alone = await RunAsync(connection, Scenario.Alone, events);
        measurements.Add(new("fair.alone.p99.ms", alone.P99, "ms"));

        var plain = await StreamDrain.RunAsync(connection, Backlog, rounds: 3);
        var fairRate = await DrainAsync(connection);
        measurements.Add(new("fair.quiet.p99.ratio", worst / alone.P99, "1"));
        measurements.Add(new("stream.drain.ratio", plain.Ratio, "1"));
        measurements.Add(new("fair.drain.ratio", fairRate / plain.Bare, "1"));
        measurements.Add(new("fair.drain.rate", fairRate, "1/s"));
        return new SuiteResult(measurements);
    }

    private static async Task<Result> RunAsync(string connection, Scenario scenario, int events)
    {
        ConcurrentQueue<double> delays = [];
        double? rate = scenario == Scenario.Limited ? 5 : null;
        await using var publisher = await Instance.ConnectAsync(connection, rate, HandleAsync);
        await publisher.Client.Database.ExecuteAsync("FLUSHALL");
        await using var one = await Instance.StartAsync(connection, rate, HandleAsync);
        await using var other = await Instance.StartAsync(connection, rate, HandleAsync);
        await MeasureAsync(sent => sent < 20);

        var burst = scenario == Scenario.Alone ? Task.CompletedTask : publisher.PublishBacklogAsync(_ => Busy);
        var duringBurst = await MeasureAsync(sent => sent == 0 || !burst.IsCompleted);
        await burst;
        GC.Collect();
        var p99 = await MeasureAsync(sent => sent < events);

        var before = await CommandsAsync(publisher);
        await Task.Delay(TimeSpan.FromSeconds(5));
        var commands = (await CommandsAsync(publisher) - before) / 5.0;
        Console.WriteLine($"  {scenario}: p99 {p99:0.0} ms, during the burst {duringBurst:0.0} ms, then {commands:0} commands/s");
        return new Result(p99, duringBurst, commands);

        Task HandleAsync(BenchmarkEvent message, CancellationToken cancellationToken)
        {
            if (message.UserId != Busy)
            {
                delays.Enqueue(Stopwatch.GetElapsedTime(message.At).TotalMilliseconds);
            }

            var hangs = message.UserId == Busy && scenario == Scenario.Hanging;
            return Task.Delay(hangs ? Timeout.InfiniteTimeSpan : s_endpointTime, cancellationToken);
        }

        // Publishes quiet events at a fixed rate, and returns the 99th percentile of the time until their handlers start.
        async Task<double> MeasureAsync(Func<int, bool> continues)
        {
            delays.Clear();
            List<Task> calls = [];
            using var timer = new PeriodicTimer(TimeSpan.FromSeconds(1.0 / QuietPerSecond));
            while (continues(calls.Count) && await timer.WaitForNextTickAsync())
            {
                var message = BenchmarkEvent.Now(calls.Count) with { UserId = $"{calls.Count % QuietTenants}" };
                calls.Add(publisher.Get<IEventPublisher>().PublishAsync(message));
            }

            await Task.WhenAll(calls);
            await WaitUntilAsync(() => delays.Count >= calls.Count);
            return Statistics.Percentile([.. delays], 0.99);
        }
    }

    /// <summary>Returns the events per second that one instance handles if all tenants have a backlog.</summary>
    private static async Task<double> DrainAsync(string connection)
    {
        var handled = 0;
        await using var publisher = await Instance.ConnectAsync(connection, rate: null, CountAsync);
        await publisher.Client.Database.ExecuteAsync("FLUSHALL");
        await publisher.PublishBacklogAsync(number => $"{number % QuietTenants}");

        var start = Stopwatch.GetTimestamp();
        await using var consumer = await Instance.StartAsync(connection, rate: null, CountAsync);
        await WaitUntilAsync(() => Volatile.Read(ref handled) >= Backlog);
        return Backlog / Stopwatch.GetElapsedTime(start).TotalSeconds;

        Task CountAsync(BenchmarkEvent message, CancellationToken cancellationToken)
            => Task.FromResult(Interlocked.Increment(ref handled));
    }

    private static async Task WaitUntilAsync(Func<bool> condition)
    {
        using var timeout = new CancellationTokenSource(s_bound);
        while (!condition())
        {
            await Task.Delay(10, timeout.Token);
        }
    }

    /// <summary>Returns the number of commands that Redis has run, including those in scripts.</summary>
    private static async Task<long> CommandsAsync(Instance instance)
    {
        var info = (string)(await instance.Client.Database.ExecuteAsync("INFO", "stats"))!;
        var line = info.Split("\r\n").Single(line => line.StartsWith("total_commands_processed:", StringComparison.Ordinal));
        return long.Parse(line.Split(':')[1], CultureInfo.InvariantCulture);
    }

    private sealed record Result(double P99, double P99DuringBurst, double Commands);

    private sealed class Handler(Func<BenchmarkEvent, CancellationToken, Task> handleAsync) : IEventHandler<BenchmarkEvent>
    {
        public Task HandleAsync(BenchmarkEvent message, EventContext context, CancellationToken cancellationToken)
            => handleAsync(message, cancellationToken);
    }

    /// <summary>An instance of the service, with connections of its own.</summary>
    private sealed record Instance(StreamClient Client, ServiceProvider Services) : IAsyncDisposable
    {
        public static async Task<Instance> ConnectAsync(
            string connection, double? rate, Func<BenchmarkEvent, CancellationToken, Task> handleAsync)
        {
            var client = await StreamClient.ConnectAsync(connection);
            var redis = new ServiceCollection().AddSingleton(client.Deployment).AddSingleton(handleAsync).AddRedisCoordinationCore()
                .NamedAfterHost()
                .ConfigureEvent<BenchmarkEvent>(events => events.FairnessKey = message => message.UserId)
                .AddHandler<BenchmarkEvent, Handler>("fair", group =>
                {
                    group.MaxKeyRate = rate;
                    group.DrainTimeout = TimeSpan.Zero;
                });
            return new Instance(client, redis.Services.BuildServiceProvider());
        }

        public static async Task<Instance> StartAsync(
            string connection, double? rate, Func<BenchmarkEvent, CancellationToken, Task> handleAsync)
        {
            var instance = await ConnectAsync(connection, rate, handleAsync);
            await instance.Get<DeploymentRoot>().Consumers.StartAsync(CancellationToken.None);
            return instance;
        }

        public T Get<T>()
            where T : notnull => Services.GetRequiredService<T>();

        public async Task PublishBacklogAsync(Func<int, string> tenantOf)
        {
            foreach (var numbers in Enumerable.Range(0, Backlog).Chunk(100))
            {
                await Get<IRedisStore>().WriteAsync(tx =>
                {
                    foreach (var number in numbers)
                    {
                        tx.Publish(BenchmarkEvent.Now(number) with { UserId = tenantOf(number) });
                    }
                });
            }
        }

        public async ValueTask DisposeAsync()
        {
            await Get<DeploymentRoot>().Consumers.StopAsync(CancellationToken.None);
            await Services.DisposeAsync();
            await Client.DisposeAsync();
        }
    }
}
