using System.Text;
using AspireRedis.Coordination.Tests.Features.Releases.Support;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Features.Releases;

public sealed class ClusterReleaseRuleTests(ClusterFixture servers) : ReleaseRuleCases, IClassFixture<ClusterFixture>
{
    public override async ValueTask InitializeAsync()
    {
        ConnectionString = servers.ConnectionString;
        await servers.FlushAsync();
    }
}

public sealed class RedisUserReleaseRuleTests(RedisFixture servers) : ReleaseRuleCases, IClassFixture<RedisFixture>
{
    public override async ValueTask InitializeAsync()
    {
        await servers.FlushAsync();
        var rules = new RedisAccessRules("cinema")
            .Records("guest", "hall-seat")
            .Histories("purse")
            .Projects("takings", "purse")
            .Publishes("events:purse-filled")
            .Handles("welcome", "events:signed-up")
            .Handles("hall-seat", Stream)
            .Jobs("invoice", "send-invoices", "hall-seat");
        ConnectionString = $"{servers.ConnectionString},{await servers.Redis.AddUserAsync(rules)}";
    }

    [Fact]
    public async Task Facts_of_version_3_protect_its_jobs_at_once_and_its_properties_after_one_start()
    {
        await RunAsync(1, redis => AddJob(AddGuest<DatedGuest>(redis), "invoice"), async host =>
        {
            await host.Store().WriteAsync(tx => tx.Set("7", new DatedGuest("Ann", "1980-05-17")));
            await ScheduleAsync(host, "invoice");
            await ReportAsync(host);
        });
        var key = new UserKeys("cinema").GroupsOf("releases:Cinema");
        var fields = (object?[])(await servers.Redis.OnEachPrimaryAsync("HKEYS", key))[0]!;
        var newer = fields.Select(field => $"{field}").Where(field => field.Split('\t')[0] is Fact.Written or Fact.Read or Fact.Job);
        await servers.Redis.OnEachPrimaryAsync(["HDEL", key, .. newer]);

        var ofJob = await RefuseAsync(2, redis => AddJob(AddGuest<DatedGuest>(redis), "send-invoices"));
        await RunAsync(3, redis => AddGuest<DatedGuest>(redis));
        var ofProperty = await RefuseAsync(4, redis => AddGuest<Guest>(redis));

        Assert.Contains("'invoice' is gone", ofJob, StringComparison.Ordinal);
        Assert.Contains("drops $.born", ofProperty, StringComparison.Ordinal);
    }
}

/// <summary>Tests the refusals for jobs, dropped properties, events, folds and projections, each with its remedy.</summary>
public abstract class ReleaseRuleCases : ReleaseHosts
{
    private const string Never = "0 0 29 2 *";

    [Fact]
    public async Task Renamed_job_with_stored_schedules_is_refused_also_behind_a_flag_until_it_is_removed()
    {
        await RunAsync(1, redis => AddJob(redis, "invoice"), host => ScheduleAsync(host, "invoice"));

        var difference = await RefuseAsync(2, redis => AddJob(redis, "send-invoices"));
        await RefuseAsync(1, redis => AddJob(redis, "send-invoices"));
        await RunAsync(3, redis => AddJob(redis.Removed("invoice"), "send-invoices"), host => ScheduleAsync(host, "send-invoices"));

        await RunAsync(4, redis => AddJob(redis, "send-invoices"));
        await RunAsync(1, redis => AddJob(redis, "invoice"));
        Assert.Contains("pass \"invoice\" to AddRecurringJob again", difference, StringComparison.Ordinal);
        Assert.Contains("redis.Removed(\"invoice\")", difference, StringComparison.Ordinal);
        Assert.Empty(Warnings);
    }

    [Fact]
    public async Task Job_without_stored_schedules_may_be_renamed()
    {
        await RunAsync(1, redis => AddJob(redis, "invoice"), host => UntilJobHasStartedAsync(host, "invoice"));

        await RunAsync(2, redis => AddJob(redis, "send-invoices"));

        Assert.Empty(Warnings);
    }

    [Fact]
    public async Task Commands_of_one_program_may_run_different_jobs()
    {
        foreach (var build in new[] { 1, 2 })
        {
            await RunAsync(build, redis => AddJob(redis, "invoice"), host => ScheduleAsync(host, "invoice"));
            await RunAsync(
                build, redis => redis.AddRecurringJob<OtherJob>("send-invoices", Never), host => ScheduleAsync(host, "send-invoices"));
        }

        Assert.Empty(Warnings);
    }

    [Fact]
    public async Task Removed_group_excuses_neither_a_job_nor_records_of_its_name()
    {
        await RunAsync(1, redis => AddJob(AddHalls(redis).AddHandler<Credited, Counting>("hall-seat"), "hall-seat"), async host =>
        {
            await HoldHallSeatAsync(host);
            await ScheduleAsync(host, "hall-seat");
        });
        await RunAsync(2, redis => AddJob(AddHalls(redis.Removed("hall-seat")), "hall-seat"));

        var ofRecords = await RefuseAsync(3, redis => AddJob(redis.Removed("hall-seat"), "hall-seat"));
        var ofJob = await RefuseAsync(3, redis => AddJob(AddHalls(redis.Removed("hall-seat")), "invoice"));

        await RunAsync(4, redis => AddJob(redis.Removed("record:hall-seat").Removed("job:hall-seat"), "invoice"));
        Assert.Contains("redis.Removed(\"record:hall-seat\")", ofRecords, StringComparison.Ordinal);
        Assert.Contains("redis.Removed(\"job:hall-seat\")", ofJob, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Dropped_property_is_refused_until_an_upcast_deletes_its_values()
    {
        await RunAsync(1, redis => AddGuest<Guest>(redis));
        await RunAsync(2, redis => AddGuest<DatedGuest>(redis), WriteDatedGuestAsync);

        var difference = await RefuseAsync(3, redis => AddGuest<Guest>(redis));
        await RunAsync(1, redis => AddGuest<Guest>(redis));
        var upcast = await DeployAsync(4, redis => AddGuest<Guest>(redis)
            .Record<Guest>(record => record.Version(2).Upcast<DatedGuest>(1, old => new Guest(old.Name))));
        await upcast.Store().WriteAsync(tx => tx.Set("7", new Guest("Bob")));

        var stored = await upcast.Services.Deployment().Store.Storage.ReadAsync("guest:{default}:7", default);
        Assert.EndsWith("\n{\"name\":\"Bob\"}", Encoding.UTF8.GetString(stored.Value!.Value.Span), StringComparison.Ordinal);
        Assert.StartsWith("Guest no longer fits the records 'guest' that this service has stored. It drops $.born.", difference, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Property_that_only_another_service_has_written_is_no_difference()
    {
        await RunAsync(1, redis => AddGuest<Guest>(redis), host => host.Store().WriteAsync(tx => tx.Set("8", new Guest("Bob"))));
        Service = "Reception";
        await RunAsync(1, redis => AddGuest<DatedGuest>(redis), WriteDatedGuestAsync);
        Service = "Cinema";

        await RunAsync(2, redis => AddGuest<Guest>(redis));

        Assert.Empty(Warnings);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Event_class_that_cannot_read_the_waiting_events_is_refused_until_it_has_a_default(bool areTimers)
    {
        await RunAsync(1, AddWelcome<SignedUp>);
        await RunAsync(2, workAsync: host => host.Store().WriteAsync(tx =>
        {
            foreach (var signedUp in Enumerable.Range(0, 30).Select(number => new SignedUp($"p{number}")))
            {
                if (areTimers)
                {
                    tx.Schedule(signedUp, TimeSpan.FromMilliseconds(1));
                }
                else
                {
                    tx.Publish(signedUp);
                }
            }
        }));

        var difference = await RefuseAsync(3, AddWelcome<SignedUpWithBirthday>);
        await DeployAsync(4, AddWelcome<SignedUpWithDefault>);

        await Eventually.TrueAsync(() => Notes.Count == 30, "all events are handled");
        Assert.Contains("It adds $.birthday without a default.", difference, StringComparison.Ordinal);
        Assert.Empty(Warnings);
    }

    [Fact]
    public async Task Changed_event_class_is_not_refused_for_events_of_a_newer_version()
    {
        await RunAsync(1, AddWelcome<SignedUp>);
        await RunAsync(2, redis => redis.ConfigureEvent<SignedUp>(options => options.Version = 2), PublishSignUpAsync);

        await RunAsync(3, AddWelcome<SignedUpWithBirthday>);

        Assert.Empty(Warnings);

        static Task PublishSignUpAsync(IHost host) => host.Store().WriteAsync(tx => tx.Publish(new SignedUp("ann")));
    }

    [Fact]
    public async Task Changed_fold_is_refused_until_it_has_a_new_version()
    {
        await RunAsync(1, redis => AddPurse(redis, filled => filled.Amount), host => FillAsync(host, "ann", "ann"));
        await RunAsync(2, redis => AddPurse(redis, filled => filled.Amount));

        var difference = await RefuseAsync(3, redis => AddPurse(redis, Net));
        var next = await DeployAsync(4, redis => AddPurse(redis, Net).Record<Purse>(record => record.Version(2)));

        Assert.Equal(new Purse(180), await next.Store().GetAsync<Purse>("ann"));
        Assert.Contains("Add .Version(2) to Record<Purse>", difference, StringComparison.Ordinal);
        Assert.Empty(Warnings);
    }

    [Fact]
    public async Task Fold_is_only_logged_if_no_earlier_check_has_found_its_states_equal()
    {
        Service = "Bank";
        await RunAsync(1, redis => AddPurse(redis, filled => filled.Amount), host => FillAsync(host, "ann"));
        Service = "Cinema";

        await RunAsync(1, redis => AddPurse(redis, Net));
        await RunAsync(2, redis => AddPurse(redis, Net));

        Assert.Equal(2, Warnings.Count(text => text.StartsWith("The folds of 'purse' compute other states", StringComparison.Ordinal)));
    }

    [Fact]
    public async Task Fold_whose_results_are_random_is_no_difference()
    {
        await RunAsync(1, redis => AddPurse(redis, _ => Random.Shared.Next()), host => FillAsync(host, "ann"));

        await RunAsync(2, redis => AddPurse(redis, _ => Random.Shared.Next()));

        Assert.Empty(Warnings);
    }

    [Fact]
    public async Task New_version_of_shared_rows_is_refused_after_a_deletion_until_it_accepts_the_loss()
    {
        await RunAsync(1, redis => AddTakings(redis, version: 1), async host =>
        {
            await FillAsync(host, "ann", "bob", "eve");
            await UntilTakingsAsync(host, 300);
        });
        await RunAsync(2, redis => AddTakings(redis, version: 2), async host =>
        {
            await UntilTakingsAsync(host, 300);
            await host.Store().WriteAsync(tx => tx.Delete<Purse>("ann"));
        });

        var difference = await RefuseAsync(3, redis => AddTakings(redis, version: 3));
        await RunAsync(4, redis => AddTakings(redis.Removed("takings@v2"), version: 3), host => UntilTakingsAsync(host, 200));

        await RunAsync(5, redis => AddTakings(redis, version: 3));
        await RunAsync(2, redis => AddTakings(redis, version: 2), host => UntilTakingsAsync(host, 300));
        Assert.Contains("To accept the loss, add redis.Removed(\"takings@v2\")", difference, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Corrected_release_replaces_the_half_built_projection_of_an_abandoned_one()
    {
        await RunAsync(1, redis => AddPurse(redis, Net), host => FillAsync(host, "ann", "bob", "eve"));
        var faulty = await DeployAsync(2, AddFaultyTakings);
        await Eventually.TrueAsync(async () => (await MigrationsOfAsync(faulty)) is [{ BlockingRecords: [_, ..] }], "the build is blocked");
        await ReportAsync(faulty);

        var whileRunning = await RefuseAsync(3, redis => AddTakings(redis, version: 1));
        await faulty.StopAsync();
        var corrected = await DeployAsync(3, redis => AddTakings(redis, version: 1));

        await UntilTakingsAsync(corrected, 300);
        Assert.Contains("differs from its rows", whileRunning, StringComparison.Ordinal);

        static void AddFaultyTakings(RedisCoordinationBuilder redis) => AddPurse(redis, Net).Record<NotedTally>(row => row
            .Name("takings")
            .Projects<Purse>(new NotedTally(0, ""), purse => purse.On<PurseFilled>(
                _ => "all", (tally, e) => e.RecordId == "bob" ? throw new FormatException() : new NotedTally(tally.Count + 1, ""))));

        static Task<IReadOnlyList<MigrationStatus>> MigrationsOfAsync(IHost host)
            => host.Services.GetRequiredService<IRecordMigrations>().ListAsync();
    }

    protected static RedisCoordinationBuilder AddJob(RedisCoordinationBuilder redis, string name)
        => redis.AddRecurringJob<Handler>(name, Never);

    protected static RedisCoordinationBuilder AddGuest<T>(RedisCoordinationBuilder redis)
        where T : class
        => redis.Record<T>(record => record.Name("guest"));

    protected static async Task ScheduleAsync(IHost host, string job)
    {
        await UntilJobHasStartedAsync(host, job);
        await host.Services.GetRequiredService<IRecurringJobs>().SetAsync(job, "tenant-1", Never);
    }

    private static Task<RecurringJobStatus?> UntilJobHasStartedAsync(IHost host, string job)
        => host.Services.GetRequiredService<IRecurringJobs>().GetAsync(job);

    private static Task WriteDatedGuestAsync(IHost host) => host.Store().WriteAsync(tx => tx.Set("7", new DatedGuest("Ann", "1980-05-17")));

    private static void AddWelcome<T>(RedisCoordinationBuilder redis)
        where T : class
        => redis.ConfigureEvent<T>(options => options.Name = "signed-up").AddHandler<T, Welcome<T>>("welcome");

    private static int Net(PurseFilled filled) => filled.Amount - filled.Fee;

    private static RedisCoordinationBuilder AddPurse(RedisCoordinationBuilder redis, Func<PurseFilled, int> amountOf)
        => redis.Record<Purse>(record => record
            .StartsWith<PurseFilled>(filled => new Purse(amountOf(filled)))
            .Fold<PurseFilled>((purse, filled) => new Purse(purse.Balance + amountOf(filled))));

    private static RedisCoordinationBuilder AddTakings(RedisCoordinationBuilder redis, int version)
        => AddPurse(redis, Net).Record<Takings>(row => row
            .Version(version)
            .Projects<Purse>(new Takings(0), purse => purse.On<PurseFilled>(_ => "all", (sum, e) => new(sum.Amount + e.Event.Amount))));

    private static async Task FillAsync(IHost host, params string[] ids)
    {
        foreach (var id in ids)
        {
            await host.Store().TransactAsync(tx => tx.AppendAsync<Purse>(id, new PurseFilled(100, Fee: 10)));
        }
    }

    private static Task UntilTakingsAsync(IHost host, int amount) => Eventually.HoldsAsync(
        async () => Assert.Equal(new Takings(amount), await host.Store().GetAsync<Takings>("all")), $"the takings are {amount}");

    [RedisName("guest")]
    public sealed record Guest(string Name);

    [RedisName("guest")]
    public sealed record DatedGuest(string Name, string Born = "");

    [RedisName("signed-up")]
    public sealed record SignedUp(string Id);

    [RedisName("signed-up")]
    public sealed record SignedUpWithBirthday(string Id, DateOnly? Birthday);

    [RedisName("signed-up")]
    public sealed record SignedUpWithDefault(string Id, DateOnly? Birthday = null);

    [RedisName("purse")]
    public sealed record Purse(int Balance);

    [RedisName("purse-filled")]
    public sealed record PurseFilled(int Amount, int Fee);

    [RedisName("takings")]
    public sealed record Takings(int Amount);

    public sealed class OtherJob : IRecurringJob
    {
        public Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken) => Task.CompletedTask;
    }

    public sealed class Welcome<T>(TestHosts test) : IEventHandler<T>
        where T : class
    {
        public Task HandleAsync(T message, EventContext context, CancellationToken cancellationToken)
        {
            ((ReleaseRuleCases)test).Notes.Enqueue($"{message}");
            return Task.CompletedTask;
        }
    }
}
