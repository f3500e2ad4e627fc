using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Features.Migrations;

/// <summary>Tests when migrations start, and follows each repair that the docs and the error messages recommend.</summary>
public abstract class MigrationCases : TestHosts
{
    private static readonly OrderedIndex<Member> s_all = new("all");
    private static readonly UniqueIndex<Member, string> s_email = new("email", member => member.Email);
    private static readonly UniqueIndex<Member, string> s_address = new("address", member => member.Email);
    private static readonly UniqueIndex<Member, string> s_raw = new("raw", member => member.Email);

    public enum Repair
    {
        Change,
        Replace,
        Delete,
    }

    [Fact]
    public async Task Migration_waits_until_the_last_old_instance_has_stopped()
    {
        await StoreMembersAsync("ann");
        var old = await DeployAsync<Member>();
        var current = await DeployAsync<Member>(WithEmail);

        await UntilAsync(current, MigrationState.Waiting, ":writer");
        await SetAsync(old, "bob");
        await SetAsync(current, "cem");
        await old.StopAsync();

        await UntilFinishedAsync(current);
        await AssertFoundAsync(current, "ann", "bob", "cem");
    }

    [Fact]
    public async Task Running_old_instance_can_write_after_new_code_has_made_the_first_write()
    {
        var old = await DeployAsync<Member>();
        var current = await DeployAsync<Member>(WithList);
        await SetAsync(current, "ann");
        Assert.Equal(1, await CountAsync(current));

        await SetAsync(old, "bob");

        await Assert.ThrowsAsync<InvalidOperationException>(() => CountAsync(current));
        await old.StopAsync();
        await UntilFinishedAsync(current);
        Assert.Equal(2, await CountAsync(current));
    }

    [Fact]
    public async Task Old_instance_can_write_after_two_newer_releases_have_made_the_first_writes()
    {
        var old = await DeployAsync<Member>();
        await SetAsync(await DeployAsync<Member>(WithList), "ann");
        var newest = await DeployAsync<Member>(record => WithList(record.Index(new OrderedIndex<Member>("recent"))));
        await SetAsync(newest, "bob");
        await UntilAsync(newest, MigrationState.Waiting, ":writer");

        await SetAsync(old, "cem");

        await Assert.ThrowsAsync<InvalidOperationException>(() => CountAsync(newest));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Unique_index_of_an_empty_type_refuses_other_writers_from_its_first_use(bool isWrite)
    {
        var other = await DeployAsync<Member>(WithList);
        var current = await DeployAsync<Member>(WithEmail);
        await (isWrite ? SetAsync(current, "ann") : current.Store().FindAsync(s_email, "ann"));

        var error = await Assert.ThrowsAsync<InvalidDataException>(() => SetAsync(other, "bob", email: "ann"));

        Assert.Contains("does not declare the index email", error.Message, StringComparison.Ordinal);
        await SetAsync(current, "ann");
        await AssertFoundAsync(current, "ann");
    }

    [Fact]
    public async Task One_running_old_instance_keeps_the_rollback_of_a_new_type_possible()
    {
        await DeployAsync<Member>();
        var current = await DeployAsync<Member>(WithList);
        await SetAsync(current, "ann");
        await current.CheckRecordsAsync();

        await SetAsync(await DeployAsync<Member>(), "bob");

        await UntilAsync(current, MigrationState.Waiting, ":writer");
    }

    [Fact]
    public async Task Release_that_has_stored_no_record_can_be_rolled_back()
    {
        var withdrawn = await DeployAsync<Member>(WithEmail);
        await Assert.ThrowsAsync<DuplicateValueException>(
            () => withdrawn.Store().WriteAsync(tx => Array.ForEach(Ids(2), id => tx.Set(id, new Member("shared")))));
        await withdrawn.CheckRecordsAsync();
        await withdrawn.StopAsync();

        var rolledBack = await DeployAsync<Member>();
        await SetAsync(rolledBack, "ann");

        Assert.Equal(new Member("ann"), await rolledBack.Store().GetAsync<Member>("ann"));
    }

    [Fact]
    public async Task New_type_refuses_old_code_once_all_running_writers_have_its_index()
    {
        var current = await DeployAsync<Member>(WithEmail);
        await SetAsync(current, "ann");
        await current.CheckRecordsAsync();
        var old = await DeployAsync<Member>();

        await Assert.ThrowsAsync<InvalidDataException>(() => SetAsync(old, "bob"));

        await AssertFoundAsync(current, "ann");
    }

    [Fact]
    public async Task Rolled_back_service_reports_its_missing_index_before_it_writes()
    {
        await StoreMembersAsync("ann");
        var withdrawn = await DeployAsync<Member>(WithEmail);
        await UntilFinishedAsync(withdrawn);
        await withdrawn.StopAsync();

        var rolledBack = await DeployAsync<Member>();
        await rolledBack.Store().GetAsync<Member>("ann");

        await UntilAsync(rolledBack, MigrationState.Outdated, ":undeclared-index");
    }

    [Fact]
    public async Task Migration_waits_for_another_service_only_if_that_service_writes_the_type()
    {
        var reader = await DeployAsync<Member>(service: "reader");
        var writer = await DeployAsync<Member>(service: "writer");
        await SetAsync(writer, "ann");
        await reader.Store().GetAsync<Member>("ann");
        await ReportAsync(reader);
        await ReportAsync(writer);
        var current = await DeployAsync<Member>(WithEmail);

        await UntilAsync(current, MigrationState.Waiting, ":writer");
        await writer.StopAsync();

        await UntilFinishedAsync(current);
        await UntilFinishedAsync(reader);
    }

    [Fact]
    public async Task New_version_waits_while_the_class_of_another_service_lacks_a_property()
    {
        var old = await DeployAsync<Member>();
        await SetAsync(old, "ann");
        await ReportAsync(old);
        var reader = await DeployAsync<Contact>(AsContact, "reader");
        var owner = await DeployAsync<NamedContact>(AsNamedContact);
        await old.StopAsync();

        await UntilAsync(reader, MigrationState.Waiting, ":properties");
        await reader.StopAsync();
        await DeployAsync<NamedContact>(AsNamedContact, "reader");

        await UntilFinishedAsync(owner);
        Assert.Equal(new NamedContact("ann", "ANN"), await owner.Store().GetAsync<NamedContact>("ann"));

        static void AsNamedContact(RecordBuilder<NamedContact> record)
            => record.Version(2).Upcast<Member>(1, member => new(member.Email, member.Email.ToUpperInvariant()));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Service_without_the_folds_migrates_an_index_and_keeps_the_history(bool removes)
    {
        var owner = await DeployAsync<Member>(record => record.StartsWith<Audited>(audited => new(audited.Note)));
        await owner.Store().TransactAsync(tx => tx.AppendAsync<Member>("ann", new Audited("ann")));
        await ReportAsync(owner);
        var reader = await DeployAsync<Member>(removes ? record => record.RemoveIndex("email") : WithEmail, "reader");

        Assert.Empty(await reader.Store().MigrateAsync<Member>());

        await AssertFoundAsync(reader, removes ? [] : ["ann"]);
        await Assert.ThrowsAsync<InvalidOperationException>(() => SetAsync(reader, "ann", "other"));
        Assert.Single(await owner.Store().ReadHistoryAsync<Member>("ann").ToListAsync());
    }

    [Theory]
    [InlineData(Repair.Change, true)]
    [InlineData(Repair.Change, false)]
    [InlineData(Repair.Replace, true)]
    [InlineData(Repair.Delete, false)]
    public async Task Migration_finishes_after_either_of_two_duplicates_is_repaired(Repair repair, bool repairsListedRecord)
    {
        await StoreDuplicatesAsync("ann", "bob");
        var current = await DeployAsync<Member>(WithEmail);
        var blocking = await UntilBlockedAsync(current, "cannot have the same 'email'");
        var other = blocking == "ann" ? "bob" : "ann";
        await SetAsync(current, "cem");

        await RepairAsync(current, repairsListedRecord ? blocking : other, repair);

        await UntilFinishedAsync(current);
        await AssertFoundAsync(current, "cem");
        Assert.Equal(repairsListedRecord ? other : blocking, (await current.Store().FindAsync(s_email, "shared"))?.Key);
    }

    [Theory]
    [InlineData(Repair.Replace)]
    [InlineData(Repair.Delete)]
    public async Task Migration_finishes_after_an_unreadable_record_is_repaired(Repair repair)
    {
        await StoreMembersAsync("ann");
        await StoreAndStopAsync<Contact>(tx => tx.Set("bob", new Contact("bob")));
        var current = await DeployAsync<Member>(WithEmail);
        Assert.Equal("bob", await UntilBlockedAsync(current, "cannot be read"));
        await SetAsync(current, "cem");

        await RepairAsync(current, "bob", repair);

        await UntilFinishedAsync(current);
        await AssertFoundAsync(current, "ann", "cem");
    }

    [Fact]
    public async Task Migration_finishes_after_a_value_is_changed_for_which_the_index_throws()
    {
        await StoreAndStopAsync<Member>(tx => tx.Set("ann", new Member(null!)));
        var trimmed = new UniqueIndex<Member, string>("email", member => member.Email.Trim());
        var current = await DeployAsync<Member>(record => record.Index(trimmed));

        await SetAsync(current, await UntilBlockedAsync(current, "Object reference"));

        await UntilFinishedAsync(current);
        await AssertFoundAsync(current, "ann");
    }

    [Fact]
    public async Task Migration_lists_further_blocking_records_after_the_first_100_are_repaired()
    {
        await StoreDuplicatesAsync(Ids(131));
        var current = await DeployWithoutJobAsync();

        foreach (var expected in new[] { 100, 30, 0 })
        {
            await Assert.ThrowsAsync<InvalidOperationException>(() => AssertFoundAsync(current, "0"));
            var blocking = await current.Store().MigrateAsync<Member>();
            Assert.Equal(expected, blocking.Length);
            await Task.WhenAll(blocking.Select(id => SetAsync(current, id)));
        }

        Assert.NotNull(await current.Store().FindAsync(s_email, "shared"));
    }

    [Fact]
    public async Task Another_instance_continues_a_migration_from_its_stored_progress()
    {
        await StoreMembersAsync(Ids(500));
        var first = (await DeployWithoutJobAsync()).Store().MigrationOf<Member>();
        var next = await DeployWithoutJobAsync();

        await first.ContinueAsync(TimeSpan.Zero, default);
        var before = await first.ReadProgressAsync(default);
        await next.Store().MigrationOf<Member>().ContinueAsync(TimeSpan.Zero, default);
        var after = await first.ReadProgressAsync(default);

        Assert.InRange(after!.CheckedRecords, before!.CheckedRecords + 1, 499);
        Assert.Empty(await next.Store().MigrateAsync<Member>());
        await AssertFoundAsync(next, Ids(500));
    }

    [Fact]
    public async Task Paused_migration_degrades_the_health_and_finishes_after_it_is_resumed()
    {
        await StoreDuplicatesAsync("ann", "bob");
        var current = await DeployAsync<Member>(WithEmail);
        var jobs = current.Services.GetRequiredService<IRecurringJobs>();
        await UntilBlockedAsync(current, "email");

        Assert.True(await jobs.PauseAsync("migrate-member", "all"));
        await UntilAsync(current, MigrationState.Blocked, ":paused-job");
        await SetAsync(current, "bob");
        await jobs.ResumeAsync("migrate-member", "all");

        await UntilFinishedAsync(current);
    }

    [Fact]
    public async Task Removing_a_unique_index_ends_its_blocked_migration()
    {
        await StoreDuplicatesAsync("ann", "bob");
        var blocked = await DeployAsync<Member>(WithEmail);
        var blocking = await UntilBlockedAsync(blocked, "email");
        await blocked.StopAsync();

        var current = await DeployAsync<Member>(record => record.RemoveIndex("email"));

        await SetAsync(current, blocking, "shared");
        await UntilFinishedAsync(current);
    }

    [Fact]
    public async Task Removing_an_index_stops_no_write_and_old_code_does_not_add_it_again()
    {
        var old = await DeployAsync<Member>(WithEmail);
        await SetAsync(old, "ann");
        var current = await DeployAsync<Member>(record => record.RemoveIndex("email"));
        await SetAsync(current, "bob", "ann");
        await SetAsync(old, "bob", "ann");
        await old.StopAsync();
        await UntilFinishedAsync(current);

        var rolledBack = await DeployAsync<Member>(WithEmail);
        await UntilAsync(rolledBack, MigrationState.Outdated, ":removed-index:");
        await rolledBack.Store().MigrateAsync<Member>();

        await SetAsync(rolledBack, "cem");
        await SetAsync(current, "cem");
        await SetAsync(await DeployAsync<Member>(), "dan");
        await Assert.ThrowsAsync<InvalidOperationException>(() => AssertFoundAsync(rolledBack, "ann"));
        Assert.Null((await Get<DeploymentRoot>().Backend.Storage.ReadAsync("index:member:{default}:=email/ann", default)).Value);
    }

    [Fact]
    public async Task Removed_index_is_built_again_under_a_new_name()
    {
        await StoreAndStopAsync<Member>(tx => tx.Set("ann", new Member("ann")), record => record.RemoveIndex("address"));
        var sameName = await DeployAsync<Member>(record => record.Index(s_address));
        await UntilAsync(sameName, MigrationState.Outdated, ":removed-index:address");
        await sameName.StopAsync();

        var current = await DeployAsync<Member>(WithEmail);

        await UntilFinishedAsync(current);
        await AssertFoundAsync(current, "ann");
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Writes_resume_after_a_rollback_when_the_index_is_declared_or_removed(bool removes)
    {
        await StoreDuplicatesAsync("ann", "bob");
        var withdrawn = await DeployAsync<Member>(WithEmail);
        await UntilBlockedAsync(withdrawn, "email");
        await withdrawn.StopAsync();
        var rolledBack = await DeployAsync<Member>();
        await Assert.ThrowsAsync<InvalidDataException>(() => SetAsync(rolledBack, "cem"));
        await UntilAsync(rolledBack, MigrationState.Outdated, ":undeclared-index");
        await RepairAsync(rolledBack, "bob", Repair.Delete);
        await rolledBack.StopAsync();

        var current = await DeployAsync<Member>(removes ? record => record.RemoveIndex("email") : WithEmail);

        await SetAsync(current, "cem");
        await UntilFinishedAsync(current);
    }

    [Fact]
    public async Task Higher_version_with_an_upcast_undoes_a_version_that_was_rolled_back()
    {
        var old = await DeployAsync<Member>();
        await SetAsync(old, "ann");
        await StoreAndStopAsync<Contact>(tx => tx.Set("bob", new Contact("bob")), AsContact);
        await Assert.ThrowsAsync<InvalidDataException>(() => SetAsync(old, "bob"));
        await UntilAsync(old, MigrationState.Outdated, ":newer-version (2");
        await old.StopAsync();

        var current = await DeployAsync<Member>(record => record
            .Version(3)
            .Upcast<Member>(1, member => member)
            .Upcast<Contact>(2, contact => new(contact.Address)));

        await UntilFinishedAsync(current);
        Assert.Equal(new Member("bob"), await current.Store().GetAsync<Member>("bob"));
        await Assert.ThrowsAsync<InvalidDataException>(() => SetAsync(old, "cem"));
    }

    [Fact]
    public async Task Migration_finishes_after_a_missing_or_wrong_upcast_is_corrected()
    {
        await StoreMembersAsync("ann");
        var withoutUpcast = await DeployAsync<Contact>(record => record.Version(2));
        await UntilBlockedAsync(withoutUpcast, "Add an Upcast");
        await withoutUpcast.StopAsync();
        var wrong = await DeployAsync<Contact>(record => record.Version(2).Upcast<Contact>(1, contact => contact));
        await UntilBlockedAsync(wrong, "must match version 1");
        await wrong.StopAsync();

        var current = await DeployAsync<Contact>(AsContact);

        await UntilFinishedAsync(current);
        Assert.Equal(new Contact("ann"), await current.Store().GetAsync<Contact>("ann"));
    }

    [Fact]
    public async Task Migration_finishes_after_an_index_that_the_upcast_changes_is_renamed()
    {
        await StoreAndStopAsync<Member>(tx => tx.Set("ann", new Member(" ann")), record => record.Index(s_raw));
        var wrong = await DeployAsync<Member>(record => Trimmed(record).Index(s_raw));
        await UntilBlockedAsync(wrong, "Give the index a new name");
        await wrong.StopAsync();

        var current = await DeployAsync<Member>(record => WithEmail(Trimmed(record).RemoveIndex("raw")));

        await UntilFinishedAsync(current);
        await AssertFoundAsync(current, "ann");

        static RecordBuilder<Member> Trimmed(RecordBuilder<Member> record)
            => record.Version(2).Upcast<Member>(1, member => new(member.Email.Trim()), keepsIndexes: true);
    }

    [Fact]
    public async Task Migration_finishes_after_a_record_without_a_history_is_created_from_an_event()
    {
        await StoreMembersAsync("ann");
        var current = await DeployAsync<Member>(record => WithEmail(record.StartsWith<Audited>(audited => new(audited.Note))));
        await UntilBlockedAsync(current, "Delete it, and then append its first event");

        await RepairAsync(current, "ann", Repair.Delete);
        await current.Store().TransactAsync(tx => tx.AppendAsync<Member>("ann", new Audited("ann")));

        await UntilFinishedAsync(current);
        await AssertFoundAsync(current, "ann");
    }

    [Fact]
    public async Task Higher_version_rebuilds_a_history_after_a_renamed_property_or_a_failing_fold()
    {
        var old = await DeployAsync<Member>(record => record.StartsWith<Audited>(audited => new(audited.Note)));
        await old.Store().TransactAsync(tx => tx.AppendAsync<Member>("ann", new Audited("ann")));
        var renamed = await DeployAsync<Contact>(record => record.StartsWith<Audited>(audited => new(audited.Note)));
        Assert.Equal(new Contact("ann"), await renamed.Store().GetAsync<Contact>("ann"));
        await Task.WhenAll(old.StopAsync(), renamed.StopAsync());
        var failing = await DeployAsync<Contact>(record => record.Version(2).StartsWith<Audited>(_ => throw new FormatException()));
        await UntilBlockedAsync(failing, "fails at event 1");
        await failing.StopAsync();

        var current = await DeployAsync<Contact>(record => record.Version(3).StartsWith<Audited>(audited => new(audited.Note)));

        await UntilFinishedAsync(current);
        Assert.Equal(new Contact("ann"), await current.Store().GetAsync<Contact>("ann"));
    }

    [Fact]
    public async Task Migration_finishes_after_an_event_of_a_history_gets_its_upcast()
    {
        var old = await DeployAsync<Member>(record => record.StartsWith<Audited>(audited => new(audited.Note)));
        await old.Store().TransactAsync(tx => tx.AppendAsync<Member>("ann", new Audited("ann")));
        await old.StopAsync();
        var withoutUpcast = await StartAsync(redis => Declare(redis));
        await UntilBlockedAsync(withoutUpcast, "Event 1");
        await withoutUpcast.StopAsync();

        var current = await StartAsync(redis => Declare(redis).ConfigureEvent<Contact>(options =>
        {
            options.Version = 2;
            options.Upcast<Audited>(1, audited => new(audited.Note));
        }));

        await UntilFinishedAsync(current);
        Assert.Equal(new Member("ann"), await current.Store().GetAsync<Member>("ann"));

        static RedisCoordinationBuilder Declare(RedisCoordinationBuilder redis) => redis
            .ConfigureEvent<Contact>(options => options.Name = "audited")
            .Record<Member>(record => record.Version(2).StartsWith<Contact>(contact => new(contact.Address)));
    }

    protected static void WithEmail(RecordBuilder<Member> record) => record.Index(s_email);

    protected static void WithList(RecordBuilder<Member> record) => record.Index(s_all);

    protected static async Task<int> CountAsync(IHost host) => (await host.Store().Query(s_all).ToPageAsync()).Items.Count;

    protected static string[] Ids(int count) => [.. Enumerable.Range(0, count).Select(number => $"{number}")];

    protected static Task SetAsync(IHost host, string id, string? email = null)
        => host.Store().WriteAsync(tx => tx.Set(id, new Member(email ?? id)));

    /// <summary>Checks that the index finds members whose address equals their id.</summary>
    protected static Task AssertFoundAsync(IHost host, params string[] ids)
        => Task.WhenAll(ids.Select(async id => Assert.Equal(id, (await host.Store().FindAsync(s_email, id))?.Key)));

    /// <summary>Lets the migration's job run on a host until the assertions hold.</summary>
    protected abstract Task SoonAsync(IHost host, Func<Task> assertions);

    /// <summary>Makes the current state of a host known to the others.</summary>
    protected virtual Task ReportAsync(IHost host) => Task.CompletedTask;

    protected async Task<IHost> DeployAsync<T>(Action<RecordBuilder<T>>? declare = null, string service = "club")
        where T : class
    {
        var environment = new Microsoft.Extensions.Hosting.Internal.HostingEnvironment { ApplicationName = service };
        var host = await StartAsync(redis => redis
            .Record<T>(record => record.Name("member"))
            .Record<T>(record => declare?.Invoke(record))
            .Services.AddSingleton<IHostEnvironment>(environment));
        await ReportAsync(host);
        return host;
    }

    /// <summary>Deploys the index beside an old instance, so that only the test advances the migration.</summary>
    protected async Task<IHost> DeployWithoutJobAsync()
    {
        await DeployAsync<Member>();
        return await DeployAsync<Member>(WithEmail);
    }

    protected Task StoreMembersAsync(params string[] ids)
        => StoreAndStopAsync<Member>(tx => Array.ForEach(ids, id => tx.Set(id, new Member(id))));

    protected Task UntilFinishedAsync(IHost host) => SoonAsync(host, async () =>
    {
        var health = await host.CheckRecordsAsync();
        Assert.True(health.Status == HealthStatus.Healthy, health.Description);
    });

    /// <summary>Waits for a state, and for the end of a key such as <c>:writer</c>, or else for a part of a quoted error.</summary>
    protected Task UntilAsync(IHost host, MigrationState state, string text) => SoonAsync(host, async () =>
    {
        var health = await host.CheckRecordsAsync();
        Assert.Contains(text, text.StartsWith(':') ? health.Data.Findings() : health.Description, StringComparison.Ordinal);
        Assert.Equal(HealthStatus.Degraded, health.Status);
        Assert.Equal(state, (await StatusAsync(host)).State);
    });

    /// <summary>Waits until one record blocks the migration, and returns its id.</summary>
    protected async Task<string> UntilBlockedAsync(IHost host, string reason)
    {
        await UntilAsync(host, MigrationState.Blocked, ":records");
        await SoonAsync(host, async () => Assert.Contains(reason, (await BlockingAsync()).Reason, StringComparison.Ordinal));
        return (await BlockingAsync()).Id;

        async Task<BlockingRecord> BlockingAsync() => Assert.Single((await StatusAsync(host)).BlockingRecords);
    }

    private static async Task<MigrationStatus> StatusAsync(IHost host)
        => Assert.Single(await host.Services.GetRequiredService<IRecordMigrations>().ListAsync());

    private static void AsContact(RecordBuilder<Contact> record) => record.Version(2).Upcast<Member>(1, member => new(member.Email));

    private static Task RepairAsync(IHost host, string id, Repair repair) => host.Store().WriteAsync(tx =>
    {
        if (repair != Repair.Change)
        {
            tx.Delete<Member>(id);
        }

        if (repair != Repair.Delete)
        {
            tx.Set(id, new Member(id));
        }
    });

    private Task StoreDuplicatesAsync(params string[] ids)
        => StoreAndStopAsync<Member>(tx => Array.ForEach(ids, id => tx.Set(id, new Member("shared"))));

    private async Task StoreAndStopAsync<T>(Action<IRedisTransaction> write, Action<RecordBuilder<T>>? declare = null)
        where T : class
    {
        var host = await DeployAsync(declare);
        await host.Store().WriteAsync(write);
        await host.StopAsync();
    }

    [RedisName("member")]
    public sealed record Member(string Email);

    [RedisName("contact")]
    public sealed record Contact(string Address = "");

    [RedisName("named-contact")]
    public sealed record NamedContact(string Address, string Name = "");
}
