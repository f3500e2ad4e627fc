using System.Collections.Concurrent;
using System.Diagnostics;
using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

[Trait("Speed", "Fast")]
public sealed class StreamTracingTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Fact]
    public async Task Producer_and_consumer_share_a_trace()
    {
        var ended = new ConcurrentQueue<Activity>();
        using var listener = Listen(ended);
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        using var request = new ActivitySource("test").StartActivity("request")!;
        await client.PublishAsync(Numbered.Topic("{traced}"), new Numbered(1), "event-1");
        Activity.Current = null;
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{traced}"), new() { Group = "g" });

        await Eventually.TrueAsync(() => ended.Any(a => a.OperationName == "process {traced}"), "the event is handled");

        var send = ended.Single(a => a.OperationName == "send {traced}");
        var process = ended.Single(a => a.OperationName == "process {traced}");
        var transaction = ended.Single(a => a.SpanId == send.ParentSpanId);
        Assert.Equal((request.TraceId, request.SpanId), (send.TraceId, transaction.ParentSpanId));
        Assert.Equal((send.TraceId, send.SpanId), (process.TraceId, process.ParentSpanId));
        Assert.True(process.HasRemoteParent);
        Assert.Equal((ActivityKind.Producer, ActivityKind.Consumer), (send.Kind, process.Kind));
        foreach (var span in new[] { send, process })
        {
            Assert.Equal("redis", span.GetTagItem("messaging.system"));
            Assert.Equal("{traced}", span.GetTagItem("messaging.destination.name"));
            Assert.Equal("event-1", span.GetTagItem("messaging.message.id"));
        }
        Assert.Equal(group.Received.Single().EntryId, process.GetTagItem("redis.stream.entry_id"));
        Assert.Equal("g", process.GetTagItem("messaging.consumer.group.name"));
        Assert.Equal("handled", process.GetTagItem("redis.stream.outcome"));
        Assert.Equal(ActivityStatusCode.Unset, process.Status);
    }

    [Fact]
    public async Task Handler_failure_is_recorded_as_a_failed_span_in_the_same_trace()
    {
        var ended = new ConcurrentQueue<Activity>();
        using var listener = Listen(ended);
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.AppendNumbersAsync("{traced-failure}", 1, 1);
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{traced-failure}"), new() { Group = "g" },
            (_, _) => throw new InvalidOperationException("no"));

        await Eventually.TrueAsync(() => ended.Any(a => a.OperationName == "process {traced-failure}"), "the handler has failed");

        var process = ended.First(a => a.OperationName == "process {traced-failure}");
        Assert.Equal(ActivityStatusCode.Error, process.Status);
        Assert.Equal("failed", process.GetTagItem("redis.stream.outcome"));
        Assert.Contains(process.Events, e => e.Name == "exception");
        Assert.Equal(ended.Single(a => a.OperationName == "send {traced-failure}").TraceId, process.TraceId);
    }

    [Fact]
    public async Task Producer_without_its_own_span_propagates_the_trace_context_of_the_caller()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        using var request = new Activity("request");
        request.SetIdFormat(ActivityIdFormat.W3C).Start();
        request.TraceStateString = "vendor=value";

        // Checks only the trace ID, because another test's listener may cause an additional span.
        await client.AppendNumbersAsync("{passed-on}", 1, 1);

        var fields = (await client.Database.StreamRangeAsync("{passed-on}")).Single().Fields();
        Assert.Contains(request.TraceId.ToHexString(), fields["traceparent"], StringComparison.Ordinal);
        Assert.Equal("vendor=value", fields["tracestate"]);
    }

    private static ActivityListener Listen(ConcurrentQueue<Activity> ended)
    {
        var listener = new ActivityListener
        {
            ShouldListenTo = source => source.Name is CoordinationDiagnostics.Name or "test",
            Sample = (ref _) => ActivitySamplingResult.AllDataAndRecorded,
            ActivityStopped = ended.Enqueue,
        };
        ActivitySource.AddActivityListener(listener);
        return listener;
    }
}
