using AspireRedis.Harness;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Commits.Records;

public sealed class RedisReplayTests(RedisFixture redis) : ReplayCases, IClassFixture<RedisFixture>
{
    public override async ValueTask InitializeAsync() => await redis.FlushAsync();

    [Fact]
    public async Task Replay_may_take_longer_than_the_timeout_of_its_transaction()
    {
        var current = await StartBothVersionsAsync();
        var options = new RedisTransactionOptions { Timeout = TimeSpan.FromSeconds(3) };
        using var pause = PauseAtFirstFold();
        var appending = current.TransactAsync(tx => tx.AppendAsync<Account>("ann", new Credited("ann")), options);
        await pause.Reached;

        await Task.Delay(options.Timeout);
        pause.Resume();

        Assert.Equal(LongHistory + 1, await appending);
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task History_of_250000_events_is_migrated_and_appended_to()
    {
        const int Count = 250_000;
        var current = await StartBothVersionsAsync(Count);

        Assert.Empty(await current.MigrateAsync<Account>());
        await AppendAsync(current, count: 1);

        Assert.Equal(new Account(2 * (Count + 1)), await current.GetAsync<Account>("ann"));
    }

    protected override void Connect(HostApplicationBuilder builder)
        => builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;
}
