using System.Globalization;
using System.Text.RegularExpressions;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Commits.Records;

public sealed class RedisRangeTests(RedisFixture redis, ITestOutputHelper output) : ServerRangeCases, IClassFixture<RedisFixture>
{
    private static readonly OrderedIndex<Sale, int> s_byDay = new("by-day", sale => sale.Day);

    protected override LocalDeployment Servers => redis.Redis;

    [Fact]
    public async Task Range_and_count_take_as_many_commands_for_100_000_entries_as_for_1_000()
    {
        var small = await CountCommandsAsync(entries: 1_000);
        var large = await CountCommandsAsync(entries: 100_000);

        output.WriteLine($"{small} commands");
        Assert.InRange(small, 20, 100);
        Assert.Equal(small, large);
    }

    /// <summary>Returns the commands of a count, and of two pages whose entries have one sort key, including those in scripts.</summary>
    private async Task<long> CountCommandsAsync(int entries)
    {
        // No host runs, so no background work sends commands.
        await Servers.FlushAsync();
        await using var deployment = await RedisDeployment.ConnectAsync(RedisConnectionString.Parse(redis.ConnectionString));
        await using var services = new ServiceCollection().AddSingleton(deployment).AddRedisCoordinationCore().NamedAfterHost()
            .Record<Sale>(record => record.Index(s_byDay))
            .Services.BuildServiceProvider();
        var store = services.GetRequiredService<IRedisStore>();
        await store.WriteAsync(tx => Enumerable.Range(0, 100).ToList().ForEach(number => tx.Set($"a{number}", new Sale("shop", number % 4))));

        // The pages end before these entries, so they need no records.
        var others = Enumerable.Range(100, entries - 100).Select(number => new SortedSetEntry($"b{number}", number % 4));
        await deployment.Database.SortedSetAddAsync("index:sale:{default}:by-day", [.. others]);

        await Servers.OnEachPrimaryAsync("CONFIG", "RESETSTAT");
        Assert.Equal(entries / 2, await store.Query(s_byDay).From(1).Before(3).CountAsync());
        var first = await store.Query(s_byDay).From(1).Before(3).ToPageAsync(count: 10);
        var second = await store.Query(s_byDay).From(1).Before(3).ToPageAsync(count: 10, first.Next);
        Assert.Equal(20, first.Items.Union(second.Items).Count(item => item.Value.Day == 1));

        // The other commands belong to the connection. Whether a script is sent again depends on the server's cache.
        var statistics = $"{Assert.Single(await Servers.OnEachPrimaryAsync("INFO", "commandstats"))}";
        var calls = Regex.Matches(statistics, @"cmdstat_(?:z\w+|m?get|getrange|exists|scan):calls=(\d+)");
        return calls.Sum(call => long.Parse(call.Groups[1].Value, CultureInfo.InvariantCulture));
    }
}

public sealed class ClusterRangeTests(ClusterFixture redis) : ServerRangeCases, IClassFixture<ClusterFixture>
{
    protected override LocalDeployment Servers => redis.Cluster;
}

public abstract class ServerRangeCases : RangeCases
{
    protected abstract LocalDeployment Servers { get; }

    public override async ValueTask InitializeAsync() => await Servers.FlushAsync();

    protected override void Connect(HostApplicationBuilder builder)
        => builder.Configuration["ConnectionStrings:redis"] = Servers.ConnectionString;

    protected override Task SoonAsync(Func<Task> assertions) => Eventually.HoldsAsync(assertions, "the records have expired");
}
