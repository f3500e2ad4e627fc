using System.Collections.Concurrent;
using System.Diagnostics;
using AspireRedis.Harness;
using AspireRedis.Testing;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

/// <summary>Checks that a loop of timers does not make an endless trace.</summary>
public abstract class TimerTraceCases : TestHosts
{
    private readonly string _stream = $"events:{Guid.NewGuid():N}";

    [Theory]
    [InlineData("event timer timer timer", "0 0 1 2")]
    [InlineData("event timer event event", "0 0 0 0")]
    [InlineData("event timer event timer event timer", "0 0 0 1 1 2")]
    public async Task Second_timer_of_a_trace_starts_a_new_trace_with_a_link(string chain, string expectedTraces)
    {
        using var telemetry = new Telemetry();
        var kinds = chain.Split(' ');
        ConcurrentQueue<Activity> handled = [];
        OnEvent = (message, context, token) =>
        {
            handled.Enqueue(Activity.Current!);
            var next = message with { Amount = message.Amount + 1 };
            return kinds.ElementAtOrDefault((int)next.Amount) switch
            {
                "timer" => context.CommitAsync(tx => tx.Schedule(next, TimeSpan.FromMilliseconds(1)), token),
                "event" => context.CommitAsync(tx => tx.Publish(next), token),
                _ => Task.CompletedTask,
            };
        };
        await StartAsync(redis => redis.ConfigureEvent<Credited>(options => options.Stream = _stream).AddHandler<Credited, Handler>("g"));

        using var request = CoordinationDiagnostics.ActivitySource.StartActivity("request")!;
        await Events.PublishAsync(new Credited("ann", Amount: 0));
        await Eventually.TrueAsync(() => handled.Count == kinds.Length, "the whole chain is handled");

        var spans = handled.ToList();
        var traces = spans.Select(span => span.TraceId).Prepend(request.TraceId).Distinct().ToList();
        Assert.Equal(expectedTraces, string.Join(' ', spans.Select(span => traces.IndexOf(span.TraceId))));
        Assert.All(spans.Zip(spans.Skip(1)), pair => Assert.Equal(pair.First.TraceId, Assert.Single(pair.Second.Links).Context.TraceId));
    }
}

[Trait("Speed", "Fast")]
public sealed class MemoryTimerTraceTests : TimerTraceCases
{
    private readonly InMemoryRedis _redis = new(TimeProvider.System);

    protected override void Connect(HostApplicationBuilder builder) => builder.Services.UseInMemoryRedis(_redis);
}

[Trait("Speed", "Fast")]
public sealed class RedisTimerTraceTests(RedisFixture redis) : TimerTraceCases, IClassFixture<RedisFixture>
{
    protected override void Connect(HostApplicationBuilder builder)
        => builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;
}
