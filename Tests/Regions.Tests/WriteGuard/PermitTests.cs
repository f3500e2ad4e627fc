using System.Diagnostics;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;
using Microsoft.Extensions.Time.Testing;
using StackExchange.Redis;

namespace AspireRedis.Regions.Tests.WriteGuard;

/// <summary>Tests how a single server handles the write permit. There is no agent that renews the permit.</summary>
public sealed class PermitTests(RedisFixture fixture) : IClassFixture<RedisFixture>, IAsyncLifetime
{
    private static readonly RedisScript s_add = RedisScript.Load<RegionClient>("add");
    private static readonly RedisScript s_slow = RedisScript.Load<RegionClient>("slow");
    private static readonly WritePermitIssuer s_permits = new(TimeProvider.System, (_, _) => Task.CompletedTask);

    private RegionMonitor? _monitor;
    private RedisDeployment? _redis;
    private NodeLink? _link;

    private RedisProcess Server => fixture.Redis[fixture.Redis.Topology.Primary];

    private RegionMonitor Monitor => _monitor!;

    private RedisDeployment Redis => _redis!;

    public async ValueTask InitializeAsync()
    {
        await Server.FlushAsync();
        _monitor = new RegionMonitor(OptionsOf("a"));
        var options = ConfigurationOptions.Parse(fixture.ConnectionString);
        // On a busy machine, the slow script of one test takes longer than the default timeout of 5 s.
        options.AsyncTimeout = 60_000;
        _redis = await RedisDeployment.ConnectAsync(options, guard: _monitor);
        _link = new NodeLink(options.EndPoints[0], options.EndPoints[0], options, Eventually.DefaultBound);
    }

    public async ValueTask DisposeAsync()
    {
        await _link!.DisposeAsync();
        await Redis.DisposeAsync();
        await Monitor.DisposeAsync();
    }

    [Fact]
    public async Task Region_without_write_permission_rejects_writes()
    {
        var refused = await Assert.ThrowsAsync<RegionNotActiveException>(() => AddAsync(Redis));
        Assert.Equal("a", refused.Region);
        Assert.Null(refused.ActiveRegion);
        Assert.Equal(0, await LengthAsync());
        Assert.Equal(RedisFailureKind.Final, RedisFailure.Of(refused));
    }

    [Fact]
    public async Task Every_write_path_checks_that_the_region_has_write_permission()
    {
        await GrantAsync("a", 1, TimeSpan.FromMilliseconds(1));
        await Eventually.TrueAsync(async () => await PermitAsync() is null, "the write permit has expired");
        await using var writer = new DurableWriter(Redis, Options.Create(new DurableWriterOptions()));
        await Assert.ThrowsAsync<RegionNotActiveException>(() => AddAsync(Redis));
        await Assert.ThrowsAsync<RegionNotActiveException>(
            () => writer.EvaluateAsync(s_add, ["list"], ["x"], Durability.Replica, CancellationToken.None));
        await using var services = new ServiceCollection().AddSingleton(Redis).AddRedisCoordinationCore().NamedAfterHost()
            .Services.BuildServiceProvider();
        await Assert.ThrowsAsync<RegionNotActiveException>(() => services.GetRequiredService<IEventPublisher>().PublishAsync(new Note("one")));
        await Assert.ThrowsAsync<RegionNotActiveException>(
            () => services.GetRequiredService<IRedisStore>().WriteAsync(tx => tx.Set("a", new Note("one"))));
        var leases = new RedisLeaseProvider(Redis, TimeProvider.System, NullLogger<RedisLeaseProvider>.Instance);
        await Assert.ThrowsAsync<RegionNotActiveException>(
            () => leases.TryAcquireAsync("lease"));
        Assert.Equal([WritePermit.LastKey], await KeysAsync());
    }

    /// <summary>A failback looks for the last replicated stamp. If stamps repeated, writes after that stamp would be lost.</summary>
    [Fact]
    public async Task Stamps_of_a_region_increase_even_if_the_clock_steps_back()
    {
        // The server's clock seems to have stepped back.
        await Redis.Database.StringSetAsync(WritePermit.LastKey, "a 7 4000000000000000 - -");

        await GrantAsync("a", 7, TimeSpan.FromSeconds(60));

        Assert.Equal(4000000000000001, (await StateAsync()).Stamp.Time);
    }

    [Fact]
    public async Task Closed_permit_names_its_successor_and_only_a_higher_epoch_opens_it()
    {
        await GrantAsync("a", 7, TimeSpan.FromSeconds(60));
        await WritePermitIssuer.CloseAsync(await StateAsync(), new WritePermit("b", 8), TimeSpan.Zero, default);

        await GrantAsync("a", 7, TimeSpan.FromSeconds(60));
        var refused = await Assert.ThrowsAsync<RegionNotActiveException>(() => AddAsync(Redis));
        Assert.Equal(("b", 8L), (refused.ActiveRegion, refused.Epoch));

        await GrantAsync("a", 9, TimeSpan.FromSeconds(60));
        await AddAsync(Redis);
    }

    [Fact]
    public async Task Server_that_has_restarted_since_its_check_gets_no_permit()
    {
        var before = await StateAsync();
        Server.Kill();
        await Server.StartAsync();
        await Eventually.HoldsAsync(() => _link!.ExecuteAsync(default, "PING"), "the link has reconnected");

        await Assert.ThrowsAsync<RedisServerException>(() => GrantAsync(before, "a", 7, TimeSpan.FromSeconds(60)));

        Assert.Null(await _link!.ExecuteAsync(default, "GET", WritePermit.Key));
    }

    [Fact]
    public async Task Write_is_confirmed_under_a_new_epoch_unless_the_other_region_was_active()
    {
        await GrantAsync("a", 7, TimeSpan.FromSeconds(60));
        await GrantAsync("a", 9, TimeSpan.FromSeconds(60));
        await Monitor.RefreshAsync();
        await Monitor.Guard.ConfirmAsync(7, default);

        await GrantAsync("b", 10, TimeSpan.FromSeconds(60));
        await GrantAsync("a", 11, TimeSpan.FromSeconds(60));
        await Monitor.RefreshAsync();
        await Assert.ThrowsAsync<RedisOutcomeUnknownException>(async () => await Monitor.Guard.ConfirmAsync(9, default));
    }

    [Fact]
    public async Task No_write_begins_after_the_write_permission_of_the_region_has_expired()
    {
        var validUntil = Stopwatch.GetTimestamp() + (6 * Stopwatch.Frequency / 10);
        await s_permits.GrantAsync(await StateAsync(), new RegionLease("a", 7, validUntil), CancellationToken.None);
        var lastAccepted = 0L;
        RegionNotActiveException? refused = null;
        await Eventually.TrueAsync(
            async () =>
            {
                // Measures the time before the write. Otherwise, a delay in the test could make an accepted write appear to be late.
                var began = Stopwatch.GetTimestamp();
                refused = await Record.ExceptionAsync(() => AddAsync(Redis)) as RegionNotActiveException;
                lastAccepted = refused is null ? began : lastAccepted;
                return refused is not null;
            },
            "the region rejects writes");
        Assert.Equal(("a", 7L), (refused!.ActiveRegion, refused.Epoch));
        // The server's clock may run slightly faster or slower than this process's clock, so this allows 5 ms.
        Assert.True(lastAccepted <= validUntil + (5 * Stopwatch.Frequency / 1000), "A write began after the permit had expired.");
    }

    [Fact]
    public async Task Write_permission_of_one_region_does_not_apply_to_the_other_region()
    {
        await GrantAsync("a", 7, TimeSpan.FromSeconds(60));
        await AddAsync(Redis);
        // Simulates a standby that is promoted while the other region's write permit, which was replicated to the standby, is still valid.
        await using var monitor = new RegionMonitor(OptionsOf("b"));
        await using var other = await RedisDeployment.ConnectAsync(ConfigurationOptions.Parse(fixture.ConnectionString), guard: monitor);
        var refused = await Assert.ThrowsAsync<RegionNotActiveException>(() => AddAsync(other));
        Assert.Equal(("b", "a", 7L), (refused.Region, refused.ActiveRegion, refused.Epoch));
        // A client that does not know about the change sends a write. The server must reject the write.
        var script = s_add.Guarded(monitor.Guard);
        var error = await Assert.ThrowsAsync<RedisServerException>(() => script.SendTextAsync(Redis.Database, ["list"], ["x"]));
        Assert.Equal("REGION a 7", error.Message);
        Assert.Equal(1, await LengthAsync());
    }

    [Fact]
    public async Task Outdated_grant_of_region_write_permission_is_rejected_after_a_newer_one()
    {
        await GrantAsync("b", 8, TimeSpan.FromMilliseconds(1));
        await Assert.ThrowsAsync<RegionException>(() => GrantAsync("a", 7, TimeSpan.FromSeconds(60)));
        var refused = await Assert.ThrowsAsync<RegionNotActiveException>(() => AddAsync(Redis));
        Assert.Equal(("b", 8L), (refused.ActiveRegion, refused.Epoch));
        await GrantAsync("a", 9, TimeSpan.FromSeconds(60));
        await Eventually.HoldsAsync(() => AddAsync(Redis), "the region accepts writes again");
    }

    [Fact]
    public async Task Region_write_permission_is_not_renewed_during_a_region_switch()
    {
        await Redis.Database.StringSetAsync(WritePermit.HandOverKey, "a 7");

        await GrantAsync("a", 7, TimeSpan.FromSeconds(60));

        Assert.Null(await PermitAsync());
    }

    [Theory]
    [InlineData("acquire", "x", true)]
    [InlineData("acquire", "1", false)]
    [InlineData("release", "x", false)]
    public async Task Region_switch_blocks_new_leases_but_allows_rate_limiting_and_lease_release(
        string operation, string wanted, bool isRefused)
    {
        await GrantAsync("a", 7, TimeSpan.FromSeconds(60));
        await Redis.Database.StringSetAsync(WritePermit.LastReleasesKey, "a 7");
        var script = RedisScript.Load<LeaseScript>("permits").Guarded(Monitor.Guard);

        var error = await Record.ExceptionAsync(() => script.SendTextAsync(
            Redis.Database, ["holders", "permits", "queue", "fence"], [operation, "owner", 1000, 1000, wanted, 1, "name"]));

        Assert.Equal(isRefused ? "HANDOVER" : null, error?.Message.Split(' ')[0]);
    }

    [Fact]
    public async Task Region_switch_blocks_each_new_lease_of_a_combined_call_but_not_its_releases()
    {
        await GrantAsync("a", 7, TimeSpan.FromSeconds(60));
        await Redis.Database.StringSetAsync(WritePermit.LastReleasesKey, "a 7");
        await Redis.Database.StringSetAsync("held", "owner:1");
        var script = RedisScript.Load<LeaseScript>("lease").Guarded(Monitor.Guard);

        var replies = await script.SendTextAsync(
            Redis.Database,
            ["free", "free:queue", "free:fence", "held", "held:queue", "held:fence"],
            ["acquire", "owner", 1000, 1000, "release", "owner:1", 1000, 1000]);

        Assert.StartsWith("HANDOVER", (string?)replies[0][1], StringComparison.Ordinal);
        Assert.Equal(0, await Redis.Database.KeyExistsAsync(["free", "held"]));
    }

    [Fact]
    public async Task Acquiring_a_lease_waits_until_a_planned_region_switch_ends()
    {
        await GrantAsync("a", 7, TimeSpan.FromSeconds(60));
        await Redis.Database.StringSetAsync(WritePermit.LastReleasesKey, "a 7");
        await Server.ExecuteAsync(default, "CONFIG", "RESETSTAT");
        await using var leases = new RedisLeaseProvider(Redis);
        var acquiring = leases.AcquireAsync("patient");
        await Eventually.TrueAsync(async () => ((string)(await Redis.Database.ExecuteAsync("INFO", "errorstats"))!)
            .Contains("errorstat_HANDOVER", StringComparison.Ordinal), "the first attempt is rejected");

        await Redis.Database.KeyDeleteAsync(WritePermit.LastReleasesKey);

        await using var lease = await acquiring;
        Assert.True(lease.IsHeld);
    }

    [Fact]
    public async Task Wait_for_a_lease_fails_when_the_region_stops_being_active()
    {
        await GrantAsync("a", 7, TimeSpan.FromSeconds(60));
        await using var leases = new RedisLeaseProvider(Redis);
        await using var held = await leases.AcquireAsync("{left}:1");
        var waiting = leases.AcquireAsync("{left}:1", new() { Ttl = TimeSpan.FromSeconds(1), WaitTimeout = TimeSpan.FromMinutes(5) });
        await Eventually.TrueAsync(() => Redis.Database.KeyExistsAsync("{left}:1:queue"), "the call waits");

        await GrantAsync("b", 8, TimeSpan.FromSeconds(60));

        await Assert.ThrowsAsync<RegionNotActiveException>(() => waiting.WaitAsync(Eventually.DefaultBound));
    }

    [Fact]
    public async Task Lease_used_only_for_fencing_is_available_at_once_after_a_region_switch()
    {
        await GrantAsync("a", 7, TimeSpan.FromSeconds(60));
        // 0x62 is the ASCII code of b, the region's name.
        await Redis.Database.StringSetAsync("fenced:{default}", "holder!62:1700000000000001", TimeSpan.FromMinutes(1));
        await Redis.Database.SortedSetAddAsync("fenced:{default}:queue", "waiter!62", 1700000000000002);
        await using var leases = new RedisLeaseProvider(Redis);

        await using var lease = await leases.TryAcquireAsync("fenced", new LeaseOptions { WaitTimeout = TimeSpan.Zero });

        Assert.NotNull(lease);
    }

    [Fact]
    public async Task Promoted_standby_accepts_writes_before_its_next_periodic_check()
    {
        // The clock is stopped, so the monitor never checks on its own.
        await using var monitor = new RegionMonitor(OptionsOf("a"), new FakeTimeProvider());
        await using var redis = await RedisDeployment.ConnectAsync(ConfigurationOptions.Parse(fixture.ConnectionString), guard: monitor);
        await GrantAsync("b", 7, TimeSpan.FromMilliseconds(1));
        await Assert.ThrowsAsync<RegionNotActiveException>(() => AddAsync(redis));

        await GrantAsync("a", 8, TimeSpan.FromSeconds(60));

        await Eventually.HoldsAsync(() => AddAsync(redis), "the region accepts writes");
    }

    [Fact]
    public async Task Delayed_write_has_no_effect_after_the_write_permission_of_its_region_expires()
    {
        await GrantAsync("a", 7, TimeSpan.FromMilliseconds(700));
        var state = await StateAsync();
        Server.Freeze();
        // Both commands wait in the suspended server's socket until the write permit has expired.
        var write = s_add.Guarded(Monitor.Guard).SendTextAsync(Redis.Database, ["list"], ["late"]);
        var renewal = GrantAsync(state, "a", 7, TimeSpan.FromMilliseconds(600));
        await Task.Delay(TimeSpan.FromSeconds(1));
        Server.Thaw();
        await Assert.ThrowsAsync<RedisServerException>(() => write);
        await renewal;
        await Assert.ThrowsAsync<RegionNotActiveException>(() => AddAsync(Redis));
        Assert.Equal(0, await LengthAsync());
        Assert.Null(await PermitAsync());
    }

    [Fact]
    public async Task Write_has_an_unknown_outcome_if_the_region_loses_write_permission_meanwhile()
    {
        await GrantAsync("a", 7, TimeSpan.FromSeconds(3));

        var unknown = await Assert.ThrowsAsync<RedisOutcomeUnknownException>(
            () => Redis.EvaluateAsync(s_slow, ["slow", WritePermit.Key], []));

        Assert.IsType<RegionNotActiveException>(unknown.InnerException);
        Assert.True(await Redis.Database.KeyExistsAsync("slow"));
    }

    [Fact]
    public async Task Region_durability_requires_regions_to_be_configured()
    {
        await using var plain = await RedisDeployment.ConnectAsync(fixture.ConnectionString);
        await using var writer = new DurableWriter(plain, Options.Create(new DurableWriterOptions()));
        var refused = await Assert.ThrowsAsync<DurabilityNotSupportedException>(
            () => writer.EvaluateAsync(s_add, ["list"], ["x"], Durability.Region, CancellationToken.None));
        Assert.Equal(Durability.Region, refused.Durability);
    }

    [Fact]
    public async Task Script_is_sent_unchanged_when_regions_are_not_configured()
    {
        await using var plain = await RedisDeployment.ConnectAsync(fixture.ConnectionString);
        Assert.Equal(1, (int)await plain.EvaluateAsync(s_add, ["list"], ["x"]));
        Assert.Same(s_add, plain.Primaries[0].Guarded(s_add));
        Assert.NotEqual(s_add.Text, Redis.Primaries[0].Guarded(s_add).Text);
    }

    private RegionOptions OptionsOf(string region) => new()
    {
        Name = region,
        Interval = TimeSpan.FromMilliseconds(50),
        Regions =
        {
            new RegionDefinition
            {
                Name = region,
                // The fixture has no Sentinels. The monitor queries only the server, so any service name works.
                ConnectionString = $"{fixture.ConnectionString},serviceName=none",
                Servers = $"{Server.Node.Address}",
            },
        },
    };

    private async Task<ServerState> StateAsync() => (await RegionServers.ReadServerAsync(_link!, default))!;

    private async Task GrantAsync(string region, long epoch, TimeSpan validity)
        => await GrantAsync(await StateAsync(), region, epoch, validity);

    private static Task GrantAsync(ServerState server, string region, long epoch, TimeSpan validity)
    {
        var validUntil = TimeProvider.System.GetTimestamp() + (long)(validity.TotalSeconds * Stopwatch.Frequency);
        return s_permits.GrantAsync(server, new RegionLease(region, epoch, validUntil), CancellationToken.None);
    }

    private static Task<RedisResult> AddAsync(RedisDeployment redis) => redis.EvaluateAsync(s_add, ["list"], ["x"]);

    private Task<long> LengthAsync() => Redis.Database.ListLengthAsync("list");

    private async Task<string?> PermitAsync() => await Redis.Database.StringGetAsync(WritePermit.Key);

    private async Task<string[]> KeysAsync() => (string[])(await Redis.Database.ExecuteAsync("KEYS", "*"))!;

    [RedisName("note")]
    internal sealed record Note(string Text);
}
