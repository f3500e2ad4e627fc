using AspireRedis.Coordination.Tests.Features.Releases.Support;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Features.Releases;

/// <summary>Tests the rules of the release check for consumer groups and leader services.</summary>
public sealed class GroupReleaseTests(RedisFixture servers) : ReleaseHosts, IClassFixture<RedisFixture>
{
    private readonly Type _ofBilling = OtherAssembly.Declare<Counting>("Billing", "Billing.Handler");
    private readonly Type _ofShipping = OtherAssembly.Declare<Counting>("Shipping", "Shipping.Handler");

    public override async ValueTask InitializeAsync()
    {
        ConnectionString = servers.ConnectionString;
        await servers.FlushAsync();
    }

    [Fact]
    public async Task Renamed_group_is_refused_and_an_additional_group_gets_all_events()
    {
        await RunAsync(1, redis => Handle(redis, "billing"), async host =>
        {
            await PublishAsync(host, 50);
            await UntilCountedAsync(host, "billing", 50);
        });

        var difference = await RefuseAsync(2, redis => Handle(redis, "credits"));
        var next = await DeployAsync(3, redis => Handle(Handle(redis, "billing"), "audit"));

        Assert.Contains("pass \"billing\" to AddHandler again", difference, StringComparison.Ordinal);
        await UntilCountedAsync(next, "audit", 50);
        await UntilCountedAsync(next, "billing", 50);
        Assert.Null(await next.Store().GetAsync<Account>("credits"));
    }

    [Fact]
    public async Task Removed_group_may_be_replaced_and_the_earlier_build_may_return()
    {
        await RunAsync(1, redis => AddHandler(redis, _ofBilling, "billing"));
        var difference = await RefuseAsync(2, redis => AddHandler(redis, _ofShipping, "shipping"));

        await RunAsync(3, redis => AddHandler(redis.Removed("billing"), _ofShipping, "shipping"));

        await RunAsync(4, redis => AddHandler(Handle(redis, "audit"), _ofShipping, "shipping"));
        await RunAsync(1, redis => AddHandler(redis, _ofBilling, "billing"));
        Assert.Contains("redis.Removed(\"billing\")", difference, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Renamed_event_is_refused_until_it_has_its_old_name()
    {
        await RunAsync(1, redis => Handle(redis, "billing"), ReportAsync);

        var difference = await RefuseAsync(2, redis => Handle(NameEvent(redis, "paid-in"), "billing"));
        await RunAsync(3, redis => Handle(NameEvent(redis, "credited"), "billing"));

        Assert.Contains("If the event's name was changed, restore it", difference, StringComparison.Ordinal);
        Assert.Contains($"redis.Removed(\"{Stream}\")", difference, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Group_may_handle_another_event_in_place_of_a_removed_one_and_the_earlier_build_may_return()
    {
        await RunAsync(1, redis => Handle(redis, "billing"), ReportAsync);

        await RunAsync(2, redis => Handle(NameEvent(redis.Removed(Stream), "paid-in"), "billing"), ReportAsync);

        await RunAsync(1, redis => Handle(redis, "billing"));
        Assert.Empty(Warnings);
    }

    [Fact]
    public async Task Group_may_lose_an_event_and_gain_another_in_a_later_release()
    {
        await RunAsync(1, redis => Handle(redis, "billing"), ReportAsync);
        await RunAsync(2, workAsync: ReportAsync);

        await RunAsync(3, redis => Handle(NameEvent(redis, "paid-in"), "billing"));

        Assert.Empty(Warnings);
    }

    [Fact]
    public async Task Group_that_is_renamed_with_the_update_of_the_library_is_refused()
    {
        var old = await DeployAsync(1, redis => Handle(redis, "billing"));
        await old.Services.Deployment().GroupWatcher.CheckAsync(default);
        await old.StopAsync();
        await servers.Redis.OnEachPrimaryAsync("DEL", new UserKeys("default").GroupsOf("releases:Cinema"));

        await RefuseAsync(2, redis => Handle(redis, "credits"));

        await RunAsync(2, redis => Handle(redis, "billing"));
    }

    [Fact]
    public async Task Moved_or_dropped_handler_is_no_difference()
    {
        await RunAsync(1, redis => Handle(redis, "by-mail"));

        await RunAsync(2, redis => AddHandler(redis, _ofShipping, "by-mail"));
        await RunAsync(3);

        Assert.Empty(Warnings);
    }

    [Fact]
    public async Task Flag_that_swaps_two_handlers_is_refused_unless_they_have_one_group()
    {
        await RunAsync(1, redis => Handle(redis, "billing"), async host =>
        {
            await PublishAsync(host, 100);
            await UntilCountedAsync(host, "billing", 100);
        });

        var difference = await RefuseAsync(1, redis => AddHandler(redis, _ofBilling, "billing-v2"));
        await RefuseAsync(2, redis => AddHandler(redis, _ofBilling, "billing-v2"));
        await RunAsync(1, redis => AddHandler(redis, _ofBilling, "billing"), host => PublishAsync(host, 20));

        await UntilCountedAsync(await DeployAsync(1, redis => Handle(redis, "billing")), "billing", 120);
        Assert.Contains("pass \"billing\" to AddHandler again", difference, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Roles_with_different_groups_of_one_stream_need_different_application_names()
    {
        await RunAsync(1, redis => Handle(redis, "by-mail"));
        var difference = await RefuseAsync(1, redis => AddHandler(redis, _ofBilling, "by-phone"));

        Service = "Cinema-Phone";
        await RunAsync(1, redis => AddHandler(redis, _ofBilling, "by-phone"));

        Assert.Contains("its own Redis:ApplicationName", difference, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Group_of_another_service_is_refused_so_that_each_service_gets_all_events(bool isScaledToZero)
    {
        Service = "Billing";
        var billing = await DeployAsync(1, redis => AddHandler(redis, _ofBilling, "orders"));
        await ReportAsync(billing);
        await PublishAsync(billing, 200);
        await UntilCountedAsync(billing, "orders", 200);
        await (isScaledToZero ? billing.StopAsync() : Task.CompletedTask);

        Service = "Shipping";
        var difference = await RefuseAsync(1, redis => AddHandler(redis, _ofShipping, "orders"));
        var shipping = await DeployAsync(2, redis => AddHandler(redis, _ofShipping, "shipping"));

        Assert.Matches(" Billing .*Shipping .*'orders'.* AddHandler", difference);
        await UntilCountedAsync(shipping, "shipping", 200);
    }

    [Fact]
    public async Task Service_that_shares_a_group_starts_and_blocks_no_release_of_the_other_service()
    {
        Service = "Billing";
        await ReportAsync(await DeployAsync(1, redis => AddHandler(redis, _ofBilling, "orders")));

        Service = "Shipping";
        var shipping = await DeployAsync(1, redis => AddHandler(redis.Shares("orders"), _ofShipping, "orders"));
        await ReportAsync(shipping);
        Service = "Billing";
        var billing = await DeployAsync(2, redis => AddHandler(redis, _ofBilling, "orders"));

        await AssertNoClashAsync(billing, shipping);
    }

    [Fact]
    public async Task Moving_a_class_that_two_services_share_is_no_clash()
    {
        Service = "Billing";
        var billing = await DeployAsync(1, redis => AddHandler(redis, _ofBilling, "orders"));
        await ReportAsync(billing);
        Service = "Shipping";
        await RunAsync(1, redis => AddHandler(redis, _ofBilling, "orders"));

        var shipping = await DeployAsync(2, redis => AddHandler(redis, _ofShipping, "orders"));
        await ReportAsync(shipping);

        await AssertNoClashAsync(billing, shipping);
    }

    [Fact]
    public async Task Report_that_format_2_has_left_is_readable()
    {
        var stored = $$"""
            1000,1000 {"Id":"a","Service":"Billing","Process":"p","IsRunning":false,"Streams":[],"Extensions":[],"Jobs":[],
            "Groups":[{"Stream":"{{Stream}}","Group":"orders"}],"RecordChanges":{},"Migrations":[],"FailedChecks":[],
            "Handlers":[{"Group":{"Stream":"{{Stream}}","Group":"orders"},"Assembly":"Billing"}]}
            """;
        await servers.Redis.OnEachPrimaryAsync("SADD", UserKeys.Reporters, "default");
        await servers.Redis.OnEachPrimaryAsync("HSET", new UserKeys("default").Reports, "a", stored);

        var host = await DeployAsync(1, redis => AddHandler(redis, _ofShipping, "orders"));

        var reports = await host.Services.GetRequiredService<RedisBackend>().Instances.ReadAllAsync(CancellationToken.None);
        Assert.Equal([new(Stream, "orders")], Assert.Single(reports, report => report.Service == "Billing").Groups);
    }

    [Fact]
    public async Task Leader_service_of_another_service_is_refused_unless_it_has_the_same_class_or_is_shared()
    {
        var other = OtherAssembly.Declare<Leader>("Shipping", "Shipping.Cleanup");
        Service = "Billing";
        await ReportAsync(await DeployAsync(1, redis => redis.AddLeaderService<Leader>("cleanup")));

        Service = "Shipping";
        var difference = await RefuseAsync(1, redis => OtherAssembly.Call(redis.AddLeaderService<Leader>, other, "cleanup", null));
        await RunAsync(2, redis => OtherAssembly.Call(redis.Shares("cleanup").AddLeaderService<Leader>, other, "cleanup", null));
        Service = "Invoices";
        await RunAsync(1, redis => redis.AddLeaderService<Leader>("cleanup"));

        Assert.Contains("'cleanup'", difference, StringComparison.Ordinal);
        Assert.Contains("AddLeaderService", difference, StringComparison.Ordinal);
    }

    private static RedisCoordinationBuilder Handle(RedisCoordinationBuilder redis, string group)
        => redis.AddHandler<Credited, Counting>(group);

    private static RedisCoordinationBuilder NameEvent(RedisCoordinationBuilder redis, string name)
        => redis.ConfigureEvent<Credited>(options => options.Name = name);

    private static async Task AssertNoClashAsync(params IHost[] hosts)
    {
        foreach (var watcher in hosts.Select(host => host.Services.Deployment().GroupWatcher))
        {
            await watcher.CheckAsync(default);
            Assert.Empty(watcher.Findings);
        }
    }
}
