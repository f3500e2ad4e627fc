using System.Diagnostics;
using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Coordination.Tests.Queue.Operating;

public sealed class StreamMetricsTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Fact]
    public async Task Metrics_report_the_activity_and_backlog_of_a_group()
    {
        using var metrics = new StreamMeasurements("{measured}");
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.AppendNumbersAsync("{measured}", 0, 10);
        await client.Database.ReadWithoutAcknowledgingAsync("{measured}", "g", "dead", 2);
        await client.Database.StreamAddAsync("{measured}", "a", "b");
        var gate = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{measured}"),
            new() { Group = "g", MinIdle = TimeSpan.FromSeconds(3), RetryDelay = TimeSpan.FromMilliseconds(10) }, async (message, _) =>
            {
                if (message.Value.Number == 5 && message.DeliveryCount == 1)
                {
                    throw new InvalidOperationException("the first time");
                }
                if (message.Value.Number == 9)
                {
                    await gate.Task;
                }
            });

        await Eventually.TrueAsync(() => metrics.Sum("redis.stream.handled", "handled") == 9, "nine events are handled");

        var clock = new FakeTimeProvider(DateTimeOffset.UtcNow);
        await using var sampler = await TestHost.StartAsync(redis.ConnectionString, app => app
            .ConfigureEvent<Numbered>(Numbered.Topic("{measured}").With(events => events.RetentionPeriod = TimeSpan.FromDays(1)).Configure)
            .Services.AddSingleton<TimeProvider>(clock));
        await SampledAsync(
            clock, () => metrics.Last("redis.stream.pending") == 1 && metrics.Last("redis.stream.lag") == 0, "only the tenth event is left");
        Assert.True(metrics.Last("redis.stream.oldest_pending.age") > 0);
        Assert.Equal(1, metrics.Sum("redis.stream.handled", "failed"));
        Assert.Equal(1, metrics.Sum("redis.stream.handled", "dead_lettered"));
        Assert.Equal(1, metrics.Sum("redis.stream.dead_lettered"));
        Assert.Equal(1, metrics.Sum("redis.stream.retries"));
        Assert.Equal(2, metrics.Sum("redis.stream.reclaimed"));
        // Counts only the first delivery of each readable event.
        Assert.Equal(8, metrics.Count("redis.stream.delivery.duration"));
        Assert.Equal(11, metrics.Count("messaging.process.duration"));

        gate.SetResult();
        await SampledAsync(clock, () => metrics.Last("redis.stream.pending") == 0
            && metrics.Last("redis.stream.oldest_pending.age") is null, "no event is pending");
    }

    [Fact]
    public async Task Failed_delivery_has_its_error_type_on_the_span_and_on_the_duration()
    {
        using var telemetry = new Telemetry();
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.AppendNumbersAsync("{typed}", 0, 1);
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{typed}"),
            new() { Group = "g", RetryDelay = TimeSpan.FromMilliseconds(10) },
            (message, _) => message.DeliveryCount == 1 ? throw new IOException("the first time") : Task.CompletedTask);

        await Eventually.TrueAsync(() => Spans().Count == 2, "both deliveries have ended");

        var durations = telemetry.With("{typed}").Where(m => m.Name == "messaging.process.duration").Select(m => m.Tags.ToDictionary());
        Assert.Equal(["System.IO.IOException", null], durations.Select(tags => tags.GetValueOrDefault("error.type")));
        Assert.All(durations, tags => Assert.Equal("XREADGROUP", tags["messaging.operation.name"]));
        Assert.Equal(["System.IO.IOException", null], Spans().Select(span => span.GetTagItem("error.type")));

        List<Activity> Spans() => [.. telemetry.Spans.Where(span => span.DisplayName == "process {typed}").OrderBy(s => s.StartTimeUtc)];
    }

    [Fact]
    public async Task Publisher_shows_the_lag_of_a_group_whose_only_consumer_has_stopped()
    {
        using var metrics = new StreamMeasurements("{abandoned}");
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using (var group = new RunningGroup<Numbered>(client, Numbered.Topic("{abandoned}"), new() { Group = "g" }))
        {
            await client.AppendNumbersAsync("{abandoned}", 0, 1);
            await group.ReceivedAsync(1);
        }
        Assert.Null(metrics.Last("redis.stream.lag"));
        var clock = new FakeTimeProvider(DateTimeOffset.UtcNow);
        await using var publisher = await TestHost.StartAsync(redis.ConnectionString,
            app => app.ConfigureEvent<Numbered>(Numbered.Topic("{abandoned}").Configure).Services.AddSingleton<TimeProvider>(clock));

        await Task.WhenAll(Enumerable.Range(1, 60).Select(n => publisher.Events.PublishAsync(new Numbered(n))));

        await SampledAsync(clock, () => metrics.Last("redis.stream.lag") == 60, "the lag is reported");
        Assert.Equal(0, metrics.Last("redis.stream.pending"));
        await client.Groups.DeleteAsync("{abandoned}", "g");
        await SampledAsync(clock, () => metrics.Last("redis.stream.lag") is null, "a deleted group is no longer reported");
    }

    [Fact]
    public async Task Metrics_report_each_partition_of_a_topic_separately()
    {
        using var metrics = new StreamMeasurements("divided");
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("divided", 2);
        await client.PublishAsync(topic, Enumerable.Range(0, 40).Select(n => new Numbered(n)));
        await using (await TestHost.StartAsync(
            redis.ConnectionString, app => app.ConfigureEvent<Numbered>(topic.Configure).AddHandler<Numbered, IdleHandler>("g")))
        {
            await Eventually.TrueAsync(() => metrics.Sum("redis.stream.handled", "handled") == 40, "all events are handled");
            await Eventually.TrueAsync(() => metrics.Last("redis.stream.lag", "0") == 0 && metrics.Last("redis.stream.lag", "1") == 0,
                "the consumer reports both values");
            Assert.Null(metrics.Last("redis.stream.lag"));
        }
        Assert.Null(metrics.Last("redis.stream.lag", "0"));
        var clock = new FakeTimeProvider(DateTimeOffset.UtcNow);
        await using var publisher = await TestHost.StartAsync(
            redis.ConnectionString, app => app.ConfigureEvent<Numbered>(topic.Configure).Services.AddSingleton<TimeProvider>(clock));
        var number = Enumerable.Range(0, 10).First(digit => topic.Partitions!.NumberOf($"{digit}") == 1);
        await Task.WhenAll(Enumerable.Repeat(new Numbered(number), 3).Select(numbered => publisher.Events.PublishAsync(numbered)));
        await SampledAsync(clock, () => metrics.Last("redis.stream.lag", "1") == 3 && metrics.Last("redis.stream.lag", "0") == 0,
            "the publisher reports both values");
    }

    [Fact]
    public async Task Lag_that_the_server_cannot_compute_is_reported_as_unknown_instead_of_zero()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var groups = client.Groups;
        await client.AppendNumbersAsync("{lagging}", 0, 110);
        Assert.Null(await groups.DescribeAsync("{lagging}", "g"));
        Assert.Null(await groups.DescribeAsync("{no-such-stream}", "g"));
        await client.Database.ReadWithoutAcknowledgingAsync("{lagging}", "g", "c", 3);
        var status = await groups.DescribeAsync("{lagging}", "g");
        Assert.Equal((107L, 3L, 1L, 0L), (status!.Lag, status.Pending, status.Consumers, status.DeadLetters));
        Assert.InRange(status.OldestPendingAge!.Value, TimeSpan.Zero, TimeSpan.FromMinutes(1));

        // Deletes an unread entry, so that the server can no longer compute the lag.
        await client.Database.StreamDeleteAsync("{lagging}", [(await client.Database.StreamRangeAsync("{lagging}"))[6].Id]);

        Assert.Null((await groups.DescribeAsync("{lagging}", "g"))!.Lag);
    }

    [Fact]
    public async Task Small_lag_is_counted_exactly_even_if_the_server_reports_a_wrong_value()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var groups = client.Groups;
        await client.AppendNumbersAsync("{miscounted}", 0, 10);
        await groups.CreateAsync("{miscounted}", "g", StartPosition.Beginning);
        var last = (await client.Database.StreamRangeAsync("{miscounted}"))[^1].Id;
        await client.Database.ExecuteAsync("XGROUP", "SETID", "{miscounted}", "g", last, "ENTRIESREAD", 3);
        Assert.Equal(7, (await client.Database.StreamGroupInfoAsync("{miscounted}"))[0].Lag);

        Assert.Equal(0, (await groups.DescribeAsync("{miscounted}", "g"))!.Lag);
        await client.AppendNumbersAsync("{miscounted}", 10, 1);
        Assert.Equal(1, (await groups.DescribeAsync("{miscounted}", "g"))!.Lag);
    }

    private static Task SampledAsync(FakeTimeProvider clock, Func<bool> condition, string what) => Eventually.TrueAsync(() =>
    {
        clock.Advance(TimeSpan.FromSeconds(5));
        return condition();
    }, what);

    private sealed class IdleHandler : IEventHandler<Numbered>
    {
        public Task HandleAsync(Numbered message, EventContext context, CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
