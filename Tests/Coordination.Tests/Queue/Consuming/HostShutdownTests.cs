using System.Collections.Concurrent;
using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

/// <summary>Tests the shutdown of a whole host, whose other services may be slow to stop.</summary>
public sealed class HostShutdownTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private readonly Calls _calls = new();
    private readonly string _stream = $"{{{Guid.NewGuid():N}}}";

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task No_handler_starts_while_an_open_request_delays_the_shutdown(bool bySignal)
    {
        var request = new SlowToStop();
        await using var host = await StartAsync(app => app.Services.AddHostedService(_ => request));
        await PublishAsync(host, 0, 1, 2);
        await _calls.Started.WaitAsync(1);

        var stopping = Task.CompletedTask;
        if (bySignal)
        {
            host.Get<IHostApplicationLifetime>().StopApplication();
        }
        else
        {
            stopping = host.StopAsync();
            await request.IsStopping.Task;
        }

        _calls.MayReturn.SetResult();
        await host.Get<DeploymentRoot>().Consumers.ExecuteTask!.WaitAsync(Eventually.DefaultBound);

        Assert.Equal(["start 0", "end 0"], _calls.Log);
        request.MayStop.SetResult();
        await stopping;
    }

    [Fact]
    public async Task Next_event_of_a_key_waits_until_the_cancelled_handler_has_cleaned_up()
    {
        await using var old = await StartAsync();
        await PublishAsync(old, 0, 1);
        await _calls.Started.WaitAsync(1);
        await using var next = await StartAsync();

        var stopping = old.StopAsync();
        await _calls.Cancelled.WaitAsync(1);
        await AfterHeartbeatsAsync(next, count: 15);
        _calls.MayReturn.SetResult();
        await stopping;

        await Eventually.TrueAsync(() => _calls.Log.Count == 6, "both events are handled");
        Assert.Equal(["start 0", "end 0", "start 0", "end 0", "start 1", "end 1"], _calls.Log);
    }

    [Fact]
    public async Task Handler_that_never_returns_loses_its_event_when_the_time_to_stop_ends()
    {
        await using var old = await StartAsync(app => app.Services
            .Configure<HostOptions>(options => options.ShutdownTimeout = TimeSpan.FromMilliseconds(500))
            .Configure<ConsumerGroupOptions>("g", options => options.MinIdle = TimeSpan.FromHours(1)));
        await PublishAsync(old, 0);
        await _calls.Started.WaitAsync(1);

        await old.StopAsync().WaitAsync(Eventually.DefaultBound);

        await using var next = await StartAsync();
        await _calls.Started.WaitAsync(2);
        _calls.MayReturn.SetResult();
    }

    private static Task PublishAsync(TestHost host, params int[] numbers)
        => host.Store.WriteAsync(tx => Array.ForEach(numbers, number => tx.Publish(new Numbered(number))));

    private async Task AfterHeartbeatsAsync(TestHost host, int count)
    {
        HashSet<string?> times = [];
        var state = StreamKeys.StateOf(_stream, "g");
        await Eventually.TrueAsync(
            async () => times.Add(await host.Database.HashGetAsync(state, "seen")) && times.Count > 2 * count,
            "both instances have sent heartbeats");
    }

    private Task<TestHost> StartAsync(Action<RedisCoordinationBuilder>? more = null) => TestHost.StartAsync(redis.ConnectionString, app =>
    {
        app.Services.AddSingleton(_calls);
        app.ConfigureEvent<Numbered>(events =>
        {
            events.Stream = _stream;
            events.OrderingKey = _ => "same";
        });
        app.AddHandler<Numbered, Handler>("g", group =>
        {
            group.MinIdle = TimeSpan.FromSeconds(1);
            group.DrainTimeout = more is null ? TimeSpan.Zero : TimeSpan.FromMinutes(1);
        });
        more?.Invoke(app);
    });

    private sealed class Calls
    {
        public ConcurrentQueue<string> Log { get; } = [];

        public TestSignal Started { get; } = new("Started");

        public TestSignal Cancelled { get; } = new("Cancelled");

        public TaskCompletionSource MayReturn { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }

    private sealed class Handler(Calls calls) : IEventHandler<Numbered>
    {
        public async Task HandleAsync(Numbered message, EventContext context, CancellationToken cancellationToken)
        {
            using var registration = cancellationToken.Register(calls.Cancelled.Raise);
            calls.Log.Enqueue($"start {message.Number}");
            calls.Started.Raise();
            await calls.MayReturn.Task;
            calls.Log.Enqueue($"end {message.Number}");
        }
    }

    /// <summary>Stands for a web server, which the host stops first, and which waits for its requests.</summary>
    private sealed class SlowToStop : IHostedService
    {
        public TaskCompletionSource IsStopping { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public TaskCompletionSource MayStop { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public Task StartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public Task StopAsync(CancellationToken cancellationToken)
        {
            IsStopping.TrySetResult();
            return MayStop.Task.WaitAsync(cancellationToken);
        }
    }
}
