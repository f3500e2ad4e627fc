using System.Globalization;
using System.Text.RegularExpressions;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Commits.Records;

public sealed class RedisQueryTests(RedisFixture redis, ITestOutputHelper output) : ServerQueryCases, IClassFixture<RedisFixture>
{
    protected override LocalDeployment Servers => redis.Redis;

    [Fact]
    public async Task Count_does_not_read_the_expired_records_of_other_values()
    {
        // No host runs, so nothing sweeps.
        var byRoom = new RecordIndex<Lesson, RoomId>("by-room", lesson => lesson.Room);
        await using var deployment = await RedisDeployment.ConnectAsync(RedisConnectionString.Parse(redis.ConnectionString));
        await using var services = new ServiceCollection().AddSingleton(deployment).AddRedisCoordinationCore().NamedAfterHost()
            .Record<Lesson>(record => record.Index(byRoom))
            .Services.BuildServiceProvider();
        var store = services.GetRequiredService<IRedisStore>();
        var (small, large) = (new RoomId("small"), new RoomId("large"));
        await store.WriteAsync(tx =>
        {
            tx.Set("kept", new Lesson(small, null, null));
            foreach (var number in Enumerable.Range(0, 3000))
            {
                tx.Set(number, new Lesson(number == 0 ? small : large, null, null), TimeSpan.FromMilliseconds(50));
            }
        });
        await Eventually.HoldsAsync(async () => Assert.Equal(0, await store.Query(byRoom, large).CountAsync()), "the lessons have expired");

        await Servers.OnEachPrimaryAsync("CONFIG", "RESETSTAT");
        var count = await store.Query(byRoom, small).CountAsync();
        var statistics = $"{Assert.Single(await Servers.OnEachPrimaryAsync("INFO", "stats"))}";
        var bytes = long.Parse(Regex.Match(statistics, @"total_net_output_bytes:(\d+)").Groups[1].Value, CultureInfo.InvariantCulture);

        // The notes of the expired records have more than 100,000 bytes.
        output.WriteLine($"{bytes} bytes");
        Assert.Equal(1, count);
        Assert.InRange(bytes, 1, 30_000);
    }
}

public sealed class ClusterQueryTests(ClusterFixture redis) : ServerQueryCases, IClassFixture<ClusterFixture>
{
    protected override LocalDeployment Servers => redis.Cluster;
}

public abstract class ServerQueryCases : QueryCases
{
    protected abstract LocalDeployment Servers { get; }

    public override async ValueTask InitializeAsync() => await Servers.FlushAsync();

    protected override void Connect(HostApplicationBuilder builder)
        => builder.Configuration["ConnectionStrings:redis"] = Servers.ConnectionString;
}
