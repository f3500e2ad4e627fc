using AspireRedis.Coordination.Connection;
using AspireRedis.Coordination.Tests.Features.Releases.Support;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using AspireRedis.Topology;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Features.Releases;

/// <summary>Tests which starts count as a new release, and what becomes of a comparison that cannot run.</summary>
public sealed class ReleaseIdentityTests(RedisFixture servers) : ReleaseHosts, IClassFixture<RedisFixture>
{
    public override async ValueTask InitializeAsync()
    {
        ConnectionString = servers.ConnectionString;
        await servers.FlushAsync();
    }

    [Fact]
    public async Task Flag_that_renames_a_group_is_a_new_release_and_can_be_switched_back()
    {
        await RunAsync(1, Off);

        var difference = await RefuseAsync(1, redis => redis.AddHandler<Credited, Counting>("billing-v2"));
        await RunAsync(1, On);

        await RunAsync(1, Off);
        await RunAsync(1, On);
        Assert.Contains("'billing-v2'", difference, StringComparison.Ordinal);
        Assert.Empty(Warnings);

        static void Off(RedisCoordinationBuilder redis) => redis.AddHandler<Credited, Counting>("billing");

        static void On(RedisCoordinationBuilder redis) => redis.Removed("billing").AddHandler<Credited, Counting>("billing-v2");
    }

    [Fact]
    public async Task Same_build_with_another_number_of_partitions_is_refused()
    {
        await RunAsync(1, redis => AddAccounts(redis, 2), host => CreditAsync(host.Store()));

        var difference = await RefuseAsync(1, redis => AddAccounts(redis, 4));

        await RunAsync(1, redis => AddAccounts(redis, 2));
        Assert.Contains("but this process uses 4 partitions", difference, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Commands_of_one_program_may_declare_different_records_also_after_a_new_build()
    {
        foreach (var build in new[] { 1, 1, 2 })
        {
            await RunAsync(build, redis => AddBoxes(redis), host => SendAsync(host, $"{Guid.NewGuid()}"));
            await RunAsync(build, redis => AddAccounts(redis, 2), host => CreditAsync(host.Store()));
        }

        Assert.Empty(Warnings);
    }

    [Fact]
    public async Task New_build_that_forgets_the_partitions_of_its_records_is_refused()
    {
        await RunAsync(1);
        await RunAsync(2, redis => AddAccounts(redis, 2), host => CreditAsync(host.Store()));

        Assert.Contains("2 partitions", await RefuseAsync(3), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Comparison_of_another_package_refuses_only_a_new_release()
    {
        await RunAsync(1);

        await RunAsync(1, redis => Compare(redis, () => ["The table is hidden."]));

        Assert.Equal("The table is hidden.", await RefuseAsync(2, redis => Compare(redis, () => ["The table is hidden."])));
    }

    [Fact]
    public async Task Lack_of_memory_fails_the_start_and_admits_nothing()
    {
        var failure = new InvalidDataException("The record is unreadable.", new InsufficientMemoryException());

        await Assert.ThrowsAsync<InvalidDataException>(() => DeployAsync(1, redis => Compare(redis, () => throw failure)));

        await RefuseAsync(1, redis => Compare(redis, () => ["The index has changed."]));
    }

    [Fact]
    public async Task Comparison_is_repeated_until_the_outage_of_its_database_has_ended()
    {
        var attempts = 0;

        var host = await DeployAsync(1, redis => Compare(redis, () => ++attempts < 3 ? throw new IOException() : ["The table is hidden."]));

        await UntilDegradedAsync(host, "The table is hidden.");
        Assert.Equal(3, attempts);
    }

    [Fact]
    public async Task Second_instance_repeats_a_postponed_comparison_until_one_instance_has_finished_it()
    {
        var isDown = true;
        var first = await DeployAsync(1, redis => Compare(redis, () => isDown ? throw new IOException() : []));
        await CreditAsync(first.Store());

        await RefuseAsync(1, redis => Compare(redis, () => ["The table is hidden."]));
        isDown = false;

        await Eventually.HoldsAsync(RestartAsync, "the release is remembered");

        async Task RestartAsync()
            => Assert.Null(await Record.ExceptionAsync(() => RunAsync(1, redis => Compare(redis, () => ["The table is hidden."]))));
    }

    [Fact]
    public async Task Command_that_an_earlier_build_has_run_is_not_refused_for_the_records_of_another_command()
    {
        var byEmail = new UniqueIndex<Member, string>("email", member => member.Email);
        await RunAsync(1, redis => AddBoxes(redis), host => SendAsync(host, "a"));
        await RunAsync(2, redis => redis.Record<Member>(record => record.Index(byEmail)), host => host.Store().WriteAsync(
            tx => tx.Set("ann", new Member("ann@example.com"))));

        await RunAsync(3, redis => AddBoxes(redis), host => SendAsync(host, "b"));

        Assert.Contains("does not declare the index", await RefuseAsync(4), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Program_that_does_not_catch_its_refusal_prints_the_reasons_without_a_stack_trace_and_exits_with_1()
    {
        await using var program = ServiceProcess.StartDotNet(
            BuiltProject.Path("Tests/Puppet"), new Dictionary<string, string?>(), ["refused", ConnectionString]);

        Assert.Equal(1, await program.WaitForExitAsync(Eventually.DefaultBound));
        Assert.Contains("- The table is hidden.", program.Output, StringComparison.Ordinal);
        Assert.DoesNotContain("   at ", program.Output, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Setting_that_turns_refusals_into_warnings_also_applies_without_the_package_for_ASP_NET_Core()
    {
        var builder = TestHost.CreateBuilder(name: Service);
        Settings["Redis:ReleaseCheckOnlyWarns"] = "true";
        Connect(builder);
        Compare(builder.Services.AddRedisCoordinationCore(), () => ["The table is hidden."]);
        using var host = builder.Build();

        await host.StartAsync();
        await host.StopAsync();

        Assert.Contains("The table is hidden.", Assert.Single(Warnings), StringComparison.Ordinal);
    }

    [Fact]
    public Task Difference_that_an_unavailable_shard_has_hidden_degrades_the_health() => HideDifferenceAsync("{accounts:0}");

    [Fact]
    [Trait("Speed", "Long")]
    public Task All_comparisons_are_repeated_if_the_earlier_releases_were_unavailable() => HideDifferenceAsync(UserKeys.Reporters);

    private async Task HideDifferenceAsync(string key)
    {
        var options = ClusterFixture.QuickOptions with { ReplicasPerPrimary = 0 };
        await using var cluster = await LocalCluster.StartAsync(RedisClusterTopology.Create(options));
        ConnectionString = cluster.ConnectionString;
        var first = await DeployAsync(1, redis => AddAccounts(redis, 2));
        await CreditAsync(first.Store());
        await first.StopAsync();
        var shard = cluster[await cluster.PrimaryOfAsync(KeySlot.Of(key))];
        await shard.StopAsync();
        var next = await DeployAsync(2, redis => AddAccounts(redis, 4));

        await shard.StartAsync();

        await UntilDegradedAsync(next, "but this process uses 4 partitions");
        await next.StopAsync();
        await RefuseAsync(2, redis => AddAccounts(redis, 4));
    }

    private static void AddAccounts(RedisCoordinationBuilder redis, int partitions)
        => redis.Partition("accounts", partitions).Record<Account>();

    private static void Compare(RedisCoordinationBuilder redis, Func<IEnumerable<string>> compare)
    {
        var comparison = new Comparison("the table", _ => Task.FromResult(compare())) { IsOutage = failure => failure is IOException };
        redis.Configure(options => options.Release.Comparisons.Add(_ => comparison));
    }

    private static Task UntilDegradedAsync(IHost host, string text) => Eventually.HoldsAsync(
        async () =>
        {
            var report = await host.Services.GetRequiredService<HealthCheckService>().CheckHealthAsync();
            var entry = report.Entries["redis-coordination"];
            Assert.Equal(HealthStatus.Degraded, entry.Status);
            Assert.StartsWith("Warning release:", entry.Data.Findings(), StringComparison.Ordinal);
            Assert.Contains(text, entry.Description, StringComparison.Ordinal);
        },
        "the difference degrades the health");
}
