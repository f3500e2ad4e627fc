using AspireRedis.Coordination.Tests.Features.Releases.Support;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Features.Releases;

public sealed class RedisRecordReleaseTests(RedisFixture redis) : RecordReleaseCases, IClassFixture<RedisFixture>
{
    protected override LocalDeployment Servers => redis.Redis;
}

public sealed class ClusterRecordReleaseTests(ClusterFixture redis) : RecordReleaseCases, IClassFixture<ClusterFixture>
{
    protected override LocalDeployment Servers => redis.Cluster;
}

/// <summary>Tests the rules of the release check for records, indexes and projections.</summary>
public abstract class RecordReleaseCases : ReleaseHosts
{
    private static readonly UniqueIndex<Member, string> s_email = new("email", member => member.Email);
    private static readonly OrderedIndex<Member, int> s_recent = new("recent", member => member.Seen);
    private static readonly OrderedIndex<Member> s_new = new("new");

    private readonly Type _seat = OtherAssembly.Declare<SeatProperties>("Cinema", "Cinema.Seat", "seat");

    protected abstract LocalDeployment Servers { get; }

    public override async ValueTask InitializeAsync()
    {
        ConnectionString = Servers.ConnectionString;
        await Servers.FlushAsync();
    }

    [Fact]
    public async Task Type_whose_class_is_deleted_is_no_difference()
    {
        await RunAsync(1, redis => NameRecord(redis, _seat, "deleted-seat"), host => HoldSeatAsync(host, _seat, "ann"));

        await RunAsync(2);

        Assert.Empty(Warnings);
    }

    [Fact]
    public async Task Removed_record_type_is_forgotten_so_that_a_later_build_needs_no_declaration()
    {
        await RunAsync(1, redis => AddHalls(redis), HoldHallSeatAsync);
        Assert.Contains("redis.Removed(\"hall-seat\")", await RefuseAsync(2), StringComparison.Ordinal);

        await RunAsync(3, redis => redis.Removed("hall-seat"));

        await RunAsync(4);
    }

    [Fact]
    public async Task Rollback_and_restart_pass_although_a_later_build_has_added_a_record_type()
    {
        await RunAsync(1);
        await RunAsync(2, redis => AddHalls(redis), HoldHallSeatAsync);

        await RunAsync(1);
        await RunAsync(2, redis => AddHalls(redis));
        await RefuseAsync(3);
    }

    [Fact]
    public async Task Class_without_a_declaration_that_still_exists_is_no_difference()
    {
        await RunAsync(1, workAsync: host => CreditAsync(host.Store()));

        await RunAsync(2);

        Assert.Empty(Warnings);
    }

    [Fact]
    public async Task Written_type_is_refused_with_other_partitions()
    {
        await RunAsync(1, workAsync: host => CreditAsync(host.Store()));

        var moved = await RefuseAsync(2, redis => redis.Partition("accounts", 4).Record<Account>());

        Assert.Contains("but this process uses 4 partitions", moved, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Renamed_property_is_refused_until_it_has_a_version_and_an_upcast()
    {
        await RunAsync(1, redis => NameRecord(redis, _seat, "seat"), host => HoldSeatAsync(host, _seat, "ann"));

        var difference = await RefuseAsync(2, redis => redis.Record<OwnedSeat>(record => record.Name("seat")));
        await RefuseAsync(3, redis => redis.Record<OwnedSeat>(record => record.Name("seat").Version(2)));
        var upcast = await DeployAsync(4, redis => redis.Record<OwnedSeat>(
            record => record.Name("seat").Version(2).Upcast<SeatProperties>(1, old => new OwnedSeat(old.Holder))));

        Assert.Contains("add .Version(2).Upcast<OldClass>(1, ", difference, StringComparison.Ordinal);
        Assert.Equal(new OwnedSeat("ann"), await upcast.Store().GetAsync<OwnedSeat>("A1"));
    }

    [Fact]
    public async Task New_property_needs_a_default_and_a_record_that_was_unreadable_before_is_no_difference()
    {
        await RunAsync(1, redis => redis.Record<Tally>(record => record.Name("tally")), host => host.Store().WriteAsync(tx =>
        {
            tx.Set("a", new Tally(1));
            tx.Set("b", new Tally(2));
        }));
        Service = "Stranger";
        await RunAsync(1, redis => redis.Record<Sent>(record => record.Name("tally")), WriteOtherClassAsync);
        Service = "Cinema";

        var difference = await RefuseAsync(2, redis => redis.Record<NotedTally>(record => record.Name("tally")));
        await RunAsync(3, redis => redis.Record<OptionallyNotedTally>(record => record.Name("tally")));

        Assert.Contains("Give a new property a default", difference, StringComparison.Ordinal);

        static Task WriteOtherClassAsync(IHost host) => host.Store().WriteAsync(tx => tx.Set("c", new Sent("Oslo")));
    }

    [Fact]
    public async Task Changed_index_function_is_refused_until_the_index_has_a_new_name()
    {
        await RunAsync(1, redis => redis.Record<Member>(record => record.Index(s_email)), AddMembersAsync);

        var difference = await RefuseAsync(2, redis => redis.Record<Member>(record => record.Index(NormalizedAs("email"))));
        await RunAsync(3, redis => redis.Record<Member>(record => record.Index(NormalizedAs("address")).RemoveIndex("email")));

        Assert.Contains("Give the index a new name, and add .RemoveIndex(\"email\")", difference, StringComparison.Ordinal);
        Assert.DoesNotContain("example.com", difference, StringComparison.Ordinal);

        static UniqueIndex<Member, string> NormalizedAs(string name) => new(name, member => member.Email.ToLowerInvariant());
    }

    [Fact]
    public async Task Changed_sort_key_or_filter_is_refused_but_an_unchanged_or_added_index_is_not()
    {
        await RunAsync(1, redis => Declare(redis, member => member.Joined), AddMembersAsync);

        await RefuseAsync(2, redis => Declare(redis, member => member.Seen));
        await RefuseAsync(2, redis => Declare(redis, member => member.Joined > 1 ? member.Joined : null));
        await RunAsync(2, redis => Declare(redis, member => member.Joined));
        await RunAsync(3, redis => Declare(redis, member => member.Joined).Record<Member>(record => record.Index(s_new)));

        Assert.Empty(Warnings);

        static RedisCoordinationBuilder Declare(RedisCoordinationBuilder redis, Func<Member, int?> orderBy)
        {
            redis.Partition("members", 3).Record<Member>(record => record.Index(new OrderedIndex<Member, int>("all", orderBy)));
            return redis;
        }
    }

    [Fact]
    public async Task Index_is_no_difference_while_an_older_instance_keeps_moving_its_records()
    {
        var old = await DeployAsync(1, Declare);
        using var stop = new CancellationTokenSource();
        var writing = Task.Run(async () =>
        {
            for (var seen = 0; !stop.IsCancellationRequested; seen++)
            {
                await old.Store().WriteAsync(tx => tx.Set($"{seen % 3}", new Member($"{seen}@example.com", Seen: seen)));
            }
        });

        for (var build = 2; build < 8; build++)
        {
            await RunAsync(build, Declare);
        }

        await stop.CancelAsync();
        await writing;
        Assert.Empty(Warnings);

        static void Declare(RedisCoordinationBuilder redis) => redis.Record<Member>(
            record => record.Index(s_recent).Index(s_email));
    }

    [Fact]
    public async Task Rollback_is_refused_after_a_migration_but_a_service_that_only_reads_starts()
    {
        await RunAsync(1, redis => AddBoxes(redis), host => SendAsync(host, "a"));
        await RunAsync(2, redis => AddBoxes(redis, version: 2), async host =>
        {
            var store = host.Services.Deployment().Store;
            await new Migration(store, store.Records.Of<Box>()).RequireChangesAsync(default);
        });

        Assert.Contains("Deploy code with version 2 or higher", await RefuseAsync(1, redis => AddBoxes(redis)), StringComparison.Ordinal);

        Service = "Reports";
        await RunAsync(1, redis => AddBoxes(redis));
    }

    [Fact]
    public async Task Writer_without_the_unique_index_of_another_service_is_refused()
    {
        await RunAsync(1, workAsync: AddMembersAsync);
        Service = "Members";
        await RunAsync(1, redis => redis.Record<Member>(record => record.Index(s_email)), async host =>
        {
            var store = host.Services.Deployment().Store;
            await new Migration(store, store.Records.Of<Member>()).RequireChangesAsync(default);
        });

        Service = "Cinema";
        Assert.Contains("does not declare the index email", await RefuseAsync(2), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Instance_counts_as_a_writer_from_its_start_if_its_service_has_written_the_type()
    {
        await RunAsync(1, workAsync: AddMembersAsync);

        var restarted = await DeployAsync(1);

        Assert.Contains("member", restarted.Services.GetRequiredService<InstanceReporter>().Describe().RecordChanges.Keys);
    }

    [Fact]
    public async Task Changed_projection_is_refused_until_it_has_a_new_version()
    {
        await RunAsync(1, redis => AddTally(redis, version: 1), async host =>
        {
            await SendAsync(host, "a");
            await UntilTallyAsync(host);
        });

        var difference = await RefuseAsync(2, redis => AddNoted(redis, version: 1));
        await RunAsync(3, redis => AddNoted(redis, version: 2));

        Assert.Equal(
            "The projection 'tally@v1' differs from its rows: this code adds the property $.note (string). "
            + "Add .Version(2) to Record<NotedTally>, which builds new rows.",
            difference);

        static void AddNoted(RedisCoordinationBuilder redis, int version) => AddBoxes(redis).Record<NotedTally>(row => row
            .Name("tally")
            .Version(version)
            .Projects<Box>(new NotedTally(0, ""), box => box.On<Sent>(e => e.Event.City, (tally, _) => tally)));
    }

    [Fact]
    public async Task Instance_is_unhealthy_until_its_new_version_is_ready_and_never_again()
    {
        using var gate = new ManualResetEventSlim();
        var old = await DeployAsync(1, redis => AddTally(redis, version: 1));
        await SendAsync(old, "a");
        await UntilTallyAsync(old);
        await ReportAsync(old);

        var next = await DeployAsync(2, redis => AddTally(redis, version: 2, gate));
        var whileBuilding = await ReadinessOfAsync(next);
        gate.Set();
        await UntilReadyAsync(next);
        Assert.Equal(new Tally(1), await next.Store().GetAsync<Tally>("Oslo"));

        gate.Reset();
        await next.Services.GetRequiredService<IProjections>().RebuildAsync<Tally>();
        await Eventually.TrueAsync(async () => (await ReadinessOfAsync(next)).Status == HealthStatus.Degraded, "the rebuild is reported");
        gate.Set();

        Assert.Equal(HealthStatus.Unhealthy, whileBuilding.Status);
        Assert.Contains("Warning records:tally@v2:Running", whileBuilding.Data.Findings(), StringComparison.Ordinal);
        await UntilReadyAsync(old);
    }

    [Fact]
    public async Task Instance_that_builds_serves_once_no_other_instance_of_its_service_runs()
    {
        using var gate = new ManualResetEventSlim();
        var old = await DeployAsync(1, redis => AddBoxes(redis));
        await SendAsync(old, "a");
        await ReportAsync(old);
        Service = "Reports";
        await ReportAsync(await DeployAsync(1));
        Service = "Cinema";
        var next = await DeployAsync(2, redis => AddTally(redis, version: 1, gate));
        var besideOld = await ReadinessOfAsync(next);

        await old.StopAsync();

        await UntilReadyAsync(next);
        gate.Set();
        Assert.Equal(HealthStatus.Unhealthy, besideOld.Status);
    }

    private static Task AddMembersAsync(IHost host) => Task.WhenAll(
        host.Store().WriteAsync(tx => tx.Set("ann", new Member("Ann@example.com", Joined: 1, Seen: 9))),
        host.Store().WriteAsync(tx => tx.Set("bob", new Member("bob@example.com", Joined: 2, Seen: 2))));

    private static void AddTally(RedisCoordinationBuilder redis, int version, ManualResetEventSlim? gate = null)
        => AddBoxes(redis).Record<Tally>(row => row.Version(version).Projects<Box>(new Tally(0), box => box.On<Sent>(
            e => e.Event.City,
            (tally, _) =>
            {
                gate?.Wait(Eventually.DefaultBound);
                return new Tally(tally.Count + 1);
            })));

    private static Task UntilTallyAsync(IHost host)
        => Eventually.TrueAsync(async () => await host.Store().GetAsync<Tally>("Oslo") is not null, "the row exists");

    private static Task UntilReadyAsync(IHost host)
        => Eventually.TrueAsync(async () => (await ReadinessOfAsync(host)).Status != HealthStatus.Unhealthy, "the instance is ready");

    public sealed record OwnedSeat(string Owner);

    public sealed record OptionallyNotedTally(int Count, string Note = "");
}
