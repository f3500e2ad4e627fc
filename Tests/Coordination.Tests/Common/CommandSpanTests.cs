using System.Diagnostics;
using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Common;

[Collection(SharedSentinelsCollection.Name)]
public sealed class CommandSpanTests(SentinelFixture redis)
{
    private static readonly RedisScript s_count = RedisScript.Load<TestClient>("count");

    [Theory]
    [InlineData(Durability.Memory)]
    [InlineData(Durability.Replica)]
    public async Task Script_span_records_the_script_name_and_the_node(Durability durability)
    {
        using var telemetry = new Telemetry();
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter(new() { AcknowledgeTimeout = TimeSpan.FromSeconds(10) });
        using var request = new Activity("request").Start();

        await writer.EvaluateAsync(s_count, ["spans:counted"], [], durability, default);

        var span = Assert.Single(telemetry.SpansOf(request));
        Assert.Equal(("count", ActivityKind.Client, request.SpanId), (span.DisplayName, span.Kind, span.ParentSpanId));
        Assert.Equal("count", span.GetTagItem("db.stored_procedure.name"));
        Assert.Equal("EVALSHA", span.GetTagItem("db.operation.name"));
        await AssertFromPrimaryAsync(span);
    }

    [Fact]
    public async Task Command_span_records_the_command_name_and_the_node()
    {
        using var telemetry = new Telemetry();
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        using var request = new Activity("request").Start();

        await client.Deployment.RunAsync("spans:read", database => database.StringGetAsync("spans:read"), repeatable: true);

        var span = Assert.Single(telemetry.SpansOf(request));
        Assert.Equal(("GET", "GET"), (span.DisplayName, span.GetTagItem("db.operation.name")));
        await AssertFromPrimaryAsync(span);
    }

    [Fact]
    public async Task Script_that_fails_has_a_failed_span()
    {
        using var telemetry = new Telemetry();
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.Database.StringSetAsync("spans:text", "text");
        using var request = new Activity("request").Start();

        await Assert.ThrowsAsync<RedisServerException>(() => client.Deployment.EvaluateAsync(s_count, ["spans:text"], []));

        Assert.Equal(ActivityStatusCode.Error, Assert.Single(telemetry.SpansOf(request)).Status);
    }

    [Fact]
    public async Task Each_call_in_a_batch_has_its_own_span()
    {
        const int Leases = 50;
        using var telemetry = new Telemetry();
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        using var request = new Activity("request").Start();

        var leases = await Task.WhenAll(Enumerable.Range(0, Leases).Select(n => client.Leases.TryAcquireAsync($"spans:{n}")));
        await Task.WhenAll(leases.Select(lease => lease!.DisposeAsync().AsTask()));

        var scripts = telemetry.SpansOf(request).FindAll(s => s.GetTagItem("db.stored_procedure.name") is not null);
        Assert.Equal(2 * Leases, scripts.Count);
        Assert.Equal("lease", Assert.Single(scripts.Select(s => s.DisplayName).Distinct()));
        foreach (var span in scripts)
        {
            await AssertFromPrimaryAsync(span);
        }
    }

    [Fact]
    public async Task Counters_of_rare_events_are_initialized_to_zero()
    {
        using var telemetry = new Telemetry();
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{seldom}"), new() { Group = "g" });
        await (await client.Leases.AcquireAsync("seldom:lease")).DisposeAsync();

        foreach (var name in (string[])["redis.failovers", "redis.lock.lost", "redis.lock.fence.rejections", "redis.stream.dead_lettered"])
        {
            await Eventually.TrueAsync(() => telemetry.Values.Contains((name, 0d)), $"{name} is reported as zero");
        }
    }

    private async Task AssertFromPrimaryAsync(Activity span)
    {
        var primary = (await redis.Redis.CurrentPrimaryAsync()).Address;
        Assert.Equal("redis", span.GetTagItem("db.system.name"));
        Assert.Equal(primary.ToString(), $"{span.GetTagItem("server.address")}:{span.GetTagItem("server.port")}");
    }
}
