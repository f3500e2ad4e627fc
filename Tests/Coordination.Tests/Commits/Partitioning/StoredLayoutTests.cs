using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Commits.Partitioning;

/// <summary>Tests the stored partitions against fixed texts, which released versions have written.</summary>
[Trait("Speed", "Fast")]
public sealed class StoredLayoutTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private static readonly Partitions s_tenants = new("o'hara by night", 8);

    [Theory]
    [InlineData("the default partition\tBilling.Lamp")]
    [InlineData("the default partition\tBilling.Lamp in the assembly Billing")]
    public async Task Class_that_an_earlier_format_has_stored_is_skipped_and_stays(string stored)
    {
        await using var host = await TestHost.StartAsync(redis.ConnectionString);
        await host.Database.StringSetAsync("sofa:partitions", stored);

        await host.Store.WriteAsync(tx => tx.Set("red", new Sofa(3)));

        Assert.Equal(new Sofa(3), await host.Store.GetAsync<Sofa>("red"));
        Assert.Equal(stored, await host.Database.StringGetAsync("sofa:partitions"));
    }

    [Fact]
    public async Task First_write_stores_the_partitions_without_a_class()
    {
        await using var host = await TestHost.StartAsync(redis.ConnectionString, builder => builder.Partition(s_tenants).Record<Desk>());

        await host.Store.WriteAsync(tx => tx.Set("oak", new Desk(1)));

        Assert.Equal("8 partitions 'o'hara by night'", await host.Database.StringGetAsync("desk:partitions"));
    }

    [Theory]
    [InlineData(null)]
    [InlineData("the default partition\tAspireRedis.Coordination.FormerName")]
    [InlineData("the default partition\tAspireRedis.Coordination.FormerName in the assembly AspireRedis.Former")]
    public async Task Records_of_jobs_have_no_owner_and_open_with_any_stored_one(string? stored)
    {
        string[] keys = ["recurring-job-state:partitions", "recurring-job-declaration:partitions"];
        await using var admin = await TestHost.StartAsync(redis.ConnectionString);
        await Task.WhenAll(keys.Select(key => admin.Database.StringSetAsync(key, stored)));
        await using var host = await TestHost.StartAsync(redis.ConnectionString, builder => builder.AddRecurringJob<Idle>("idle", null));

        await host.Get<IRecurringJobs>().SetAsync("idle", "acme", "0 2 * * *");

        Assert.Equal("0 2 * * *", (await host.Get<IRecurringJobs>().GetAsync("idle", "acme"))?.Cron);
        foreach (var key in keys)
        {
            await Eventually.TrueAsync(() => admin.Database.KeyExistsAsync(key), $"{key} is stored");
            Assert.Equal(stored ?? "the default partition", await admin.Database.StringGetAsync(key));
        }
    }

    [Fact]
    public void Placements_keep_their_stored_texts()
    {
        var (byProperty, inDefault) = (new ConsumerGroupOptions(), new ConsumerGroupOptions());
        var (byArgument, byKey) = (new RedisJobOptions(), new RedisJobOptions());

        byProperty.CommitIn<Credited>(s_tenants, credited => credited.AccountId);
        inDefault.CommitInDefaultPartition<Credited>();
        byArgument.CommitIn(s_tenants);
        byKey.CommitIn(s_tenants, "order-1");

        Assert.Equal("8 partitions 'o'hara by night' by AccountId", byProperty.CommitPartitions[typeof(Credited)].StoredPlacement);
        Assert.Equal("the default partition", inDefault.CommitPartitions[typeof(Credited)].StoredPlacement);
        Assert.Equal("8 partitions 'o'hara by night' by the argument", byArgument.CommitPartition?.StoredPlacement);
        Assert.Equal("{o'hara by night:2}", byKey.CommitPartition?.StoredPlacement);
        var withNameAsKey = PartitionLayout.OfStream("orders", partitions: null, usesNameAsKey: true);
        Assert.Equal("the option UseNameAsKey\tlists its publishers", withNameAsKey.Text);
    }

    [Theory]
    [InlineData("the partition of each event", "no CommitIn")]
    [InlineData("8 partitions 'o'hara by night'", "8 partitions 'o'hara by night'")]
    [InlineData("8 partitions 'tenants' by AccountId", "8 partitions 'tenants' by the property AccountId")]
    [InlineData("8 partitions 'tenants' by the argument", "8 partitions 'tenants' by the job's argument")]
    [InlineData("{tenants:2}", "the partition {tenants:2}")]
    public void Error_words_the_stored_placement(string stored, string words)
    {
        var refusal = Assert.Throws<PartitionException>(() => new PartitionLayout("orders", partitions: null).ThrowIfOther(stored));

        Assert.StartsWith($"'orders' has {words} in Redis, but this process uses the default", refusal.Message, StringComparison.Ordinal);
    }

    [RedisName("sofa")]
    private sealed record Sofa(int Count);

    [RedisName("desk")]
    private sealed record Desk(int Count);

    private sealed class Idle : IRecurringJob
    {
        public Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
