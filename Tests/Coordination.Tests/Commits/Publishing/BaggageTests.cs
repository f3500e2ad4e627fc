using System.Diagnostics;
using AspireRedis.Harness;
using Microsoft.Extensions.Hosting;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Commits.Publishing;

/// <summary>Tests which baggage of a request Redis stores.</summary>
[Trait("Speed", "Fast")]
public sealed class BaggageTests(RedisFixture redis) : TestHosts, IClassFixture<RedisFixture>
{
    private string? _listedKey;

    [Theory]
    [InlineData(null, null)]
    [InlineData("tenant", "tenant=acme")]
    public async Task Stream_and_history_store_only_the_baggage_whose_key_is_listed(string? listedKey, string? stored)
    {
        _listedKey = listedKey;
        var id = $"{Guid.NewGuid()}";
        await StartAsync(app => app.Record<Purse>(record => record.StartsWith<PurseOpened>(_ => new Purse(0))));
        using var request = new Activity("request").AddBaggage("user.id", "ann@example.org").AddBaggage("tenant", "acme").Start();

        await Store.TransactAsync(tx => tx.AppendAsync<Purse>(id, new PurseOpened()));

        await using var connection = await ConnectionMultiplexer.ConnectAsync(RedisConnectionString.Parse(redis.ConnectionString));
        var database = connection.GetDatabase();
        var entry = (await database.StreamRangeAsync("events:purse-opened:{default}"))[^1];
        var history = (string?)await database.HashGetAsync($"purse:history:{{default}}:{id}", "1");
        Assert.Equal(stored, (string?)entry["trace_baggage"]);
        Assert.Contains(request.TraceId.ToString(), history, StringComparison.Ordinal);
        Assert.DoesNotContain("example.org", history, StringComparison.Ordinal);
        Assert.Equal(stored is not null, history!.Contains("acme", StringComparison.Ordinal));
    }

    protected override void Connect(HostApplicationBuilder builder)
    {
        builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;
        if (_listedKey is not null)
        {
            builder.Configuration["Redis:BaggageKeys:0"] = _listedKey;
        }
    }

    [RedisName("purse")]
    private sealed record Purse(int Balance);

    [RedisName("purse-opened")]
    private sealed record PurseOpened;
}
