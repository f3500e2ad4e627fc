using AspireRedis.Harness;
using Microsoft.Extensions.Hosting;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Commits.Records;

public sealed class RedisHistoryTests(RedisFixture redis) : HistoryCases, IClassFixture<RedisFixture>
{
    public override async ValueTask InitializeAsync() => await redis.FlushAsync();

    [Fact]
    public async Task Erasure_deletes_an_event_that_another_program_has_written_without_a_type()
    {
        const string Key = Stream + ":{default}";
        await StartAsync();
        await Events.PublishAsync(new Credited("ann"));
        await using var connection = await ConnectionMultiplexer.ConnectAsync(RedisConnectionString.Parse(redis.ConnectionString));
        var database = connection.GetDatabase();
        var published = Assert.Single(await database.StreamRangeAsync(Key));
        await database.StreamAddAsync(Key, Array.FindAll(published.Values, field => field.Name != "event_type"));
        var unrelated = await database.StreamAddAsync(Key, "field", "value");

        var erased = await Get<IConsumerGroups>().EraseAsync<Credited>(credited => credited.AccountId == "ann");

        Assert.Equal(new ErasedEvents(2, 0), erased);
        Assert.Equal(unrelated, Assert.Single(await database.StreamRangeAsync(Key)).Id);
    }

    protected override void Connect(HostApplicationBuilder builder)
        => builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;

    protected override Task SoonAsync(Func<Task> assertions) => Eventually.HoldsAsync(assertions, "the assertions hold");
}
