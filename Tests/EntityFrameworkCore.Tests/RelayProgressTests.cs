using System.Text.Json.Nodes;
using AspireRedis.Testing;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using StackExchange.Redis;

namespace AspireRedis.EntityFrameworkCore.Tests;

/// <summary>Tests that a lasting failure blocks only what it must, and follows the repairs in docs/guides/sql.md.</summary>
public sealed class RelayProgressTests(PostgresFixture postgres) : SqlTestBase(TestDatabase.On(postgres)), IClassFixture<PostgresFixture>
{
    private const string SaidStream = "events:said:{default}";
    private const string RepairContent = """UPDATE redis_outbox SET "Content" = ltrim("Content", '!')""";

    [ProgramTheory(RequiredProgram.PostgreSql)]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Other_instance_replaces_a_relay_that_cannot_reach_the_database(bool hangs)
    {
        await using var servers = await OwnServers.StartAsync();
        var cutOff = await StartAsync(new App
        {
            RedisConnection = servers.ConnectionString,
            Retries = true,
            ConfigureOutbox = options =>
            {
                options.LeaseTtl = TimeSpan.FromSeconds(2);
                options.DatabaseTimeout = TimeSpan.FromSeconds(2);
            },
        });
        cutOff.Faults.BeforeConnect = () => hangs ? Task.Delay(Timeout.Infinite) : throw new TimeoutException("No route.");
        var other = await StartAsync(new App { RedisConnection = servers.ConnectionString, Handle = App.NoteAsync });

        await other.PublishAsync(1);

        await Eventually.HoldsAsync(async () => Assert.Equal([1], await other.NotesAsync()), "the event is handled");
        Assert.Equal(HealthStatus.Degraded, (await cutOff.HealthAsync()).Status);
        await StopAppsAsync();
    }

    [ProgramTheory(RequiredProgram.PostgreSql)]
    [InlineData("RETURN NULL")]
    [InlineData("RAISE insufficient_privilege")]
    public async Task Row_that_cannot_be_deleted_is_published_only_once(string trigger)
    {
        await using var servers = await OwnServers.StartAsync();
        using var admin = await ConnectionMultiplexer.ConnectAsync(servers.ConnectionString);
        var app = await StartAsync(new App
        {
            RedisConnection = servers.ConnectionString,
            ConfigureOutbox = options => options.LeaseTtl = TimeSpan.FromSeconds(2),
        });
        await app.ExecuteAsync($"""
            CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN {trigger}; END';
            CREATE TRIGGER keep BEFORE DELETE ON redis_outbox FOR EACH ROW EXECUTE FUNCTION keep()
            """);

        await app.SaveAsync(ledger => ledger.Publish(new Said("once")));
        await Eventually.TrueAsync(() => app.CountLogLines("starts its service") >= 3, "the relay has given up twice");
        await app.ExecuteAsync("DROP TRIGGER keep ON redis_outbox");

        await app.OutboxIsEmptyAsync();
        Assert.Equal(1, await admin.GetDatabase().StreamLengthAsync(SaidStream));
        await StopAppsAsync();
    }

    [ProgramFact(RequiredProgram.PostgreSql)]
    public async Task Late_deletion_spares_a_newer_row_with_the_same_id()
    {
        var app = await StartAsync();
        var deleting = new TestSignal("the relay is about to delete");
        var restored = new TaskCompletionSource();
        var other = await StartAsync(new App { Redis = app.Redis });
        app.Faults.BeforeStatement = _ =>
        {
            deleting.Raise();
            return restored.Task;
        };
        await app.PublishAsync(1);
        await deleting.WaitAsync(1);

        await other.ExecuteAsync("TRUNCATE redis_outbox RESTART IDENTITY");
        ((TestClock)app.Redis.Clock).Advance(TimeSpan.FromSeconds(1));
        await app.PublishAsync(2);
        restored.SetResult();

        await app.OutboxIsEmptyAsync();
        Assert.Equal([1, 2], app.Numbers);
    }

    [ProgramFact(RequiredProgram.PostgreSql)]
    public async Task Rows_of_a_forbidden_stream_fail_together_and_arrive_once_it_is_allowed()
    {
        await using var servers = await OwnServers.StartAsync();
        var options = ConfigurationOptions.Parse(servers.ConnectionString);
        options.AllowAdmin = true;
        using var admin = await ConnectionMultiplexer.ConnectAsync(options);
        await AllowAsync(new RedisAccessRules("ledger").Outbox("ledger").Handles("notes", App.Stream));
        options.User = "ledger";
        options.Password = "secret";
        var app = await StartAsync(new App
        {
            RedisConnection = options.ToString(includePassword: true),
            Handle = App.NoteAsync,
            ConfigureOutbox = outbox => outbox.PollInterval = TimeSpan.FromMilliseconds(100),
        });

        await app.SaveAsync(ledger => Array.ForEach(new int[2000], _ => ledger.Publish(new Said("forbidden"))));
        await app.PublishAsync(1);

        await Eventually.HoldsAsync(async () => Assert.Equal([1], await app.NotesAsync()), "the allowed event is handled");
        await Eventually.TrueAsync(
            async () => await app.ReadAsync(ledger => ledger.Outbox.Where(row => row.Error == null)) is [], "all rows have failed");
        var refusals = (RedisResult[])(await admin.GetDatabase().ExecuteAsync("ACL", "LOG"))!;
        Assert.InRange(refusals.Sum(entry => (int)entry.ToDictionary()["count"]), 1, 200);

        await AllowAsync(new RedisAccessRules("ledger").Outbox("ledger").Handles("notes", App.Stream).Publishes("events:said"));
        await app.ExecuteAsync(Documented("UPDATE redis_outbox SET \"RetryAt\""));
        await app.OutboxIsEmptyAsync();
        Assert.Equal(2000, await admin.GetDatabase().StreamLengthAsync(SaidStream));
        await StopAppsAsync();

        Task AllowAsync(RedisAccessRules rules)
            => admin.GetDatabase().ExecuteAsync("ACL", ["SETUSER", "ledger", "on", ">secret", .. rules.ToString().Split(' ')]);
    }

    [ProgramFact(RequiredProgram.PostgreSql)]
    public async Task Row_that_Redis_refuses_blocks_only_its_key_until_it_is_deleted()
    {
        await using var servers = await OwnServers.StartAsync();
        var app = await StartAsync(new App { RedisConnection = servers.ConnectionString, Handle = App.NoteAsync });
        await app.SaveAsync(ledger =>
        {
            ledger.Publish(new Numbered("a", 1));
            var stored = ledger.Entry(ledger.UnsavedRow).Property(row => row.Content);
            var content = JsonNode.Parse(stored.CurrentValue)!;
            // A script cannot pass this many arguments to a command.
            content["Fields"] = new JsonArray([.. Enumerable.Range(0, 10_000).Select(_ => JsonValue.Create("x"))]);
            stored.CurrentValue = content.ToJsonString();
            ledger.Publish(new Numbered("b", 2));
            ledger.Publish(new Numbered("a", 3));
            ledger.Publish(new Numbered("b", 4));

            // This row must not count as failed yet. Its retry could otherwise pass the event 3.
            ledger.Publish(new Numbered("a", 5));
            var last = ledger.ChangeTracker.Entries<OutboxEvent>().MaxBy(entry => entry.Property(row => row.Id).CurrentValue)!;
            last.Property(row => row.Content).CurrentValue = "!" + last.Entity.Content;
        });
        await Eventually.HoldsAsync(
            async () =>
            {
                Assert.Equal([2, 4], await app.NotesAsync());
                Assert.Single(await app.ReadAsync(ledger => ledger.Database.SqlQueryRaw<FailedRow>(Documented("SELECT"))));
            },
            "one row has failed, and the other key is handled");

        await app.ExecuteAsync(RepairContent);
        await app.ExecuteAsync(Documented("DELETE"));
        await app.PublishAsync(6);

        await Eventually.HoldsAsync(async () => Assert.Equal([2, 4, 3, 5, 6], await app.NotesAsync()), "the blocked key continues");
        Assert.Equal(HealthStatus.Healthy, (await app.HealthAsync()).Status);
        await StopAppsAsync();
    }

    [ProgramFact(RequiredProgram.PostgreSql)]
    public async Task New_row_passes_the_retries_of_older_rows_which_are_logged_once()
    {
        var app = await StartAsync();
        await app.SaveAsync(ledger =>
        {
            for (var number = 1; number <= 1500; number++)
            {
                ledger.Publish(new Numbered($"{number}", number));
            }

            foreach (var entry in ledger.ChangeTracker.Entries<OutboxEvent>())
            {
                entry.Property(row => row.Content).CurrentValue = "!" + entry.Entity.Content;
            }
        });
        await app.Redis.WaitUntilIdleAsync();
        await app.Redis.AdvanceAsync(TimeSpan.FromSeconds(1));
        Assert.Single(app.Problems);

        // Stop the relay, so that the next one finds the due retries and a new row at the same time.
        await StopAppsAsync();
        var writer = await StartAsync(new App { OutboxName = "other" });
        await writer.ExecuteAsync(RepairContent);
        await writer.ExecuteAsync(Documented("UPDATE redis_outbox SET \"RetryAt\""));
        await writer.SaveAsync(ledger =>
        {
            ledger.Publish(new Numbered("new", 0));
            ledger.Entry(ledger.UnsavedRow).Property(row => row.Outbox).CurrentValue = app.OutboxName;
        });
        await StartAsync(new App { Redis = app.Redis });

        await writer.OutboxIsEmptyAsync();
        Assert.Equal(Enumerable.Sequence(0L, 1500L, 1L), app.Numbers.Order());
        Assert.Contains(0, app.Numbers.Take(501));
    }

    [ProgramFact(RequiredProgram.PostgreSql)]
    public async Task Rows_of_a_renamed_outbox_degrade_the_health_until_they_get_the_new_name()
    {
        var app = await StartAsync(new App { OutboxName = "shop" });
        await app.SaveAsync(ledger =>
        {
            ledger.Publish(new Numbered("a", 1));
            ledger.Entry(ledger.UnsavedRow).Property(row => row.Outbox).CurrentValue = "old-name";
        });
        await app.Redis.AdvanceAsync(TimeSpan.FromMinutes(2));
        Assert.Equal(HealthStatus.Degraded, (await app.HealthAsync()).Status);

        await app.ExecuteAsync(Documented("UPDATE redis_outbox SET \"Outbox\""));
        await app.Redis.WaitUntilIdleAsync();

        Assert.Equal([1], app.Numbers);
        Assert.Equal(HealthStatus.Healthy, (await app.HealthAsync()).Status);
    }

    [ProgramFact(RequiredProgram.PostgreSql)]
    public async Task Event_in_a_database_that_the_relay_does_not_read_fails_the_save()
    {
        var app = await StartAsync();
        await using var tenant = new Ledger(app.Get<DbContextOptions<Ledger>>());
        tenant.Database.SetConnectionString($"{postgres.ConnectionString};Database=north;Pooling=false");
        await tenant.Database.EnsureCreatedAsync();

        await app.PublishAsync(1);
        tenant.Add(new Note());
        tenant.Publish(new Said("unread"));

        var refusal = await Assert.ThrowsAsync<DbUpdateException>(() => tenant.SaveChangesAsync());
        Assert.Contains("north.redis_outbox", refusal.InnerException!.Message, StringComparison.Ordinal);
        Assert.Empty(await tenant.Notes.ToListAsync());
    }

    [ProgramFact(RequiredProgram.PostgreSql)]
    public async Task Save_outside_the_transaction_of_a_final_commit_is_refused_unless_it_is_repeatable()
    {
        App app = null!;
        app = await StartAsync(new App
        {
            Handle = (message, context, ledger) => context.CommitAsync(ledger, async () =>
            {
                await using var other = app.Open();
                other.Add(new Note { Number = message.Number });
                await (message.Number == 1 ? other.RunRepeatableAsync(() => other.SaveChangesAsync()) : other.SaveChangesAsync());
            }),
        });

        await app.PublishAsync(1);
        await app.PublishAsync(2);

        var refusal = await Assert.ThrowsAsync<InvalidOperationException>(() => app.Redis.WaitUntilIdleAsync());
        Assert.Contains("outside its transaction", refusal.Message, StringComparison.Ordinal);
        Assert.Equal([1], await app.NotesAsync());
    }

    [ProgramFact(RequiredProgram.PostgreSql)]
    public async Task Relay_refuses_a_context_that_is_created_with_a_transaction()
    {
        Action<Ledger>? prepare = null;
        var app = await StartAsync(new App
        {
            Configure = redis => redis.Services.AddScoped(provider =>
            {
                var ledger = provider.GetRequiredService<IDbContextFactory<Ledger>>().CreateDbContext();
                prepare?.Invoke(ledger);
                return ledger;
            }),
        });

        // The first save checks the relay's context itself, and would throw.
        await app.PublishAsync(1);
        prepare = ledger => ledger.Database.BeginTransaction();

        await app.PublishAsync(2);

        await Eventually.TrueAsync(() => app.Problems.Any(), "the relay reports the context");
        var health = await app.HealthAsync();
        Assert.Equal(HealthStatus.Degraded, health.Status);
        Assert.Contains("already has a transaction", health.Description, StringComparison.Ordinal);
    }

    private static string Documented(string start)
        => File.ReadLines(Path.Combine(Repository.Root, "docs/guides/sql.md")).Single(line => line.StartsWith(start, StringComparison.Ordinal));

    private sealed record FailedRow(long Id, string Error);
}
