using System.Net;
using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Coordination.Tests.Connection.Failover;

[Trait("Speed", "Fast")]
public sealed class FailoverObserverTests
{
    private static readonly EndPoint s_sentinel = IPEndPoint.Parse("192.0.2.1:26379");
    private static readonly EndPoint s_one = IPEndPoint.Parse("192.0.2.11:6379");
    private static readonly EndPoint s_other = IPEndPoint.Parse("192.0.2.12:6379");

    private readonly FakeTimeProvider _clock = new();

    [Fact]
    public async Task Late_Sentinel_messages_are_not_attributed_to_the_next_failover()
    {
        using var telemetry = new Telemetry();
        var observer = new FailoverObserver(NullLogger.Instance, _clock);
        await FailOverAsync(s_one, s_other);

        observer.OnSentinelMessage(s_sentinel, "+failover-end");
        observer.OnSentinelMessage(s_sentinel, "+switch-master");
        await FailOverAsync(s_other, s_one);

        async Task FailOverAsync(EndPoint from, EndPoint to)
        {
            observer.OnSentinelMessage(s_sentinel, "+try-failover");
            observer.OnPrimaryChanged(from, to, planned: true);
            observer.OnCommandSucceeded(_clock.GetTimestamp());
            observer.OnSentinelMessage(s_sentinel, "+switch-master");
            await EndAsync(observer);
            var span = telemetry.Spans.Single(
                s => s.OperationName == "redis failover" && Equals(s.GetTagItem("redis.failover.to"), to.ToString()));
            Assert.Equal(["try-failover", "followed", "first-success", "switch-master"], span.Events.Select(e => e.Name));
        }
    }

    [Fact]
    public async Task Failover_is_reported_immediately_and_its_duration_is_added_when_it_ends()
    {
        var observer = new FailoverObserver(NullLogger.Instance, _clock);
        Assert.Null(observer.Last);
        var held = _clock.GetTimestamp();
        _clock.Advance(TimeSpan.FromSeconds(2));
        observer.OnCommandFailed(held);
        observer.OnSentinelMessage(s_sentinel, "+try-failover");
        observer.OnPrimaryChanged(s_one, s_other, planned: false);

        var begun = observer.Last!;
        Assert.Equal(("192.0.2.11:6379", "192.0.2.12:6379", false, false, null),
            (begun.From, begun.To, begun.IsPlanned, begun.IsOver, begun.Blackout));
        Assert.Equal(_clock.GetUtcNow(), begun.At);

        observer.OnCommandSucceeded(held);
        observer.OnSentinelMessage(s_sentinel, "+switch-master");
        await EndAsync(observer);
        Assert.Equal(TimeSpan.FromSeconds(2), observer.Last!.Blackout);
        Assert.Equal(begun.At, observer.Last.At);
    }

    private Task EndAsync(FailoverObserver observer) => Eventually.TrueAsync(() =>
    {
        _clock.Advance(TimeSpan.FromSeconds(1));
        return observer.Last!.IsOver;
    }, "the failover has ended");
}
