using System.Diagnostics;
using System.Diagnostics.Metrics;
using Microsoft.EntityFrameworkCore.Diagnostics;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Logging;

namespace AspireRedis.EntityFrameworkCore.Tests;

/// <summary>Tests the outbox with the in-memory Redis. A link names the report about another outbox that led to the test.</summary>
public abstract class OutboxCases(TestDatabase database) : SqlTestBase(database)
{
    // https://github.com/dotnetcore/CAP/issues/118
    [Fact]
    public async Task Event_is_published_only_after_its_commit()
    {
        var app = await StartAsync();
        await using var ledger = app.Open();
        await using var transaction = await ledger.Database.BeginTransactionAsync();
        ledger.Publish(new Numbered("a", 1));
        await ledger.SaveChangesAsync();
        await app.Redis.WaitUntilIdleAsync();
        Assert.Empty(app.Numbers);

        await transaction.CommitAsync();

        await app.OutboxIsEmptyAsync();
        Assert.Equal([1], app.Numbers);
    }

    [Fact]
    public async Task Saga_is_started_signalled_and_cancelled_through_the_outbox()
    {
        var app = await StartAsync(new App
        {
            Configure = redis => redis.AddSaga<Numbered>(saga => saga
                .WaitFor<Numbered>("answer", TimeSpan.FromDays(1), (state, answer) => state with { Number = state.Number + answer.Number })),
        });

        await app.SaveAsync(ledger =>
        {
            ledger.Start("answered", new Numbered("a", 1));
            ledger.Start("answered", new Numbered("a", 100), isRepeatable: true);
            ledger.Signal<Numbered>("answered", new Numbered("a", 2));
            ledger.Start(7, new Numbered("a", 1));
            ledger.Cancel<Numbered>(7, "No longer needed.");
        });
        await app.Redis.WaitUntilIdleAsync();

        Assert.True(await app.Get<ISagas>().GetAsync<Numbered>("answered") is { Status: SagaStatus.Completed, State.Number: 3 });
        Assert.True(await app.Get<ISagas>().GetAsync<Numbered>("7") is { Status: SagaStatus.Undone });
    }

    // https://github.com/dotnetcore/CAP/issues/1378
    [Fact]
    public async Task Event_of_a_rolled_back_transaction_is_not_published()
    {
        var app = await StartAsync();
        await using var ledger = app.Open();
        ledger.Database.BeginTransaction();
        ledger.Publish(new Numbered("a", 1));
        ledger.SaveChanges();
        ledger.Database.RollbackTransaction();

        ledger.Database.BeginTransaction();
        ledger.Publish(new Numbered("a", 2));
        ledger.SaveChanges();
        ledger.Database.CommitTransaction();

        await app.OutboxIsEmptyAsync();
        Assert.Equal([2], app.Numbers);
    }

    [Fact]
    public async Task Rollback_to_a_savepoint_drops_only_the_later_events()
    {
        var app = await StartAsync();
        await using var ledger = app.Open();
        await using var transaction = await ledger.Database.BeginTransactionAsync();
        foreach (var number in new[] { 1, 2, 3 })
        {
            await transaction.CreateSavepointAsync("step");
            ledger.Publish(new Numbered("a", number));
            await ledger.SaveChangesAsync();
            await (number == 2 ? transaction.RollbackToSavepointAsync("step") : Task.CompletedTask);
        }

        await transaction.CommitAsync();

        await app.OutboxIsEmptyAsync();
        Assert.Equal([1, 3], app.Numbers);
    }

    // https://github.com/MassTransit/MassTransit/issues/3512 and https://github.com/dotnetcore/CAP/issues/171
    [Fact]
    public async Task Events_of_one_save_are_published_once_and_in_order()
    {
        var app = await StartAsync();
        var numbers = Enumerable.Range(0, 1100).Select(number => (long)number).ToList();

        await app.SaveAsync(ledger => numbers.ForEach(number => ledger.Publish(new Numbered("a", number))));

        await app.OutboxIsEmptyAsync();
        Assert.Equal(numbers, app.Numbers);
    }

    // https://github.com/MassTransit/MassTransit/issues/3667
    [Fact]
    public async Task Long_lived_context_wakes_the_relay_after_each_save()
    {
        var app = await StartAsync();
        await using var ledger = app.Open();
        foreach (var number in new[] { 1, 2, 3 })
        {
            ledger.Publish(new Numbered("a", number));
            await ledger.SaveChangesAsync();
            await app.OutboxIsEmptyAsync();
        }

        Assert.Equal([1, 2, 3], app.Numbers);
        Assert.Empty(ledger.ChangeTracker.Entries());
    }

    [Fact]
    public async Task Commit_wakes_the_relay_of_another_instance()
    {
        var relay = await StartAsync();
        var writer = await StartAsync(new App { Redis = relay.Redis });

        await writer.PublishAsync(1);

        await relay.OutboxIsEmptyAsync();
        Assert.Equal([1], relay.Numbers);
    }

    [Fact]
    public async Task Relay_polls_for_a_commit_that_it_cannot_see()
    {
        var app = await StartAsync();
        await using var ledger = app.Open();
        await ledger.Database.OpenConnectionAsync();
        await using var transaction = await ledger.Database.GetDbConnection().BeginTransactionAsync();
        await ledger.Database.UseTransactionAsync(transaction);
        ledger.Publish(new Numbered("a", 1));
        await ledger.SaveChangesAsync();
        await transaction.CommitAsync();

        await Eventually.TrueAsync(
            () =>
            {
                ((Testing.TestClock)app.Redis.Clock).Advance(TimeSpan.FromHours(6));
                return app.Numbers.Any();
            },
            "the relay polls");
    }

    [Fact]
    public async Task Pooled_context_forgets_the_events_that_it_has_not_saved()
    {
        var app = await StartAsync();
        await using (var abandoned = app.Open())
        {
            abandoned.Publish(new Numbered("a", 1));
        }

        await app.SaveAsync(ledger => ledger.Add(new Note()));
        await app.PublishAsync(2);

        await app.OutboxIsEmptyAsync();
        Assert.Equal([2], app.Numbers);
    }

    // https://github.com/dotnetcore/CAP/issues/614
    [Fact]
    public async Task Failed_save_publishes_nothing_and_its_repetition_everything()
    {
        var app = await StartAsync();
        await app.SaveAsync(ledger => ledger.Add(new Counter { Id = "taken" }));
        await using var ledger = app.Open();
        ledger.Publish(new Numbered("a", 1));
        ledger.Publish(new Numbered("a", 2));
        var clash = ledger.Add(new Counter { Id = "taken" });
        await Assert.ThrowsAsync<DbUpdateException>(() => ledger.SaveChangesAsync());
        await app.Redis.WaitUntilIdleAsync();
        Assert.Empty(app.Numbers);

        Assert.Throws<InvalidOperationException>(() => ledger.Publish(new Numbered("a", 1)));
        clash.State = EntityState.Detached;
        await ledger.SaveChangesAsync();

        await app.OutboxIsEmptyAsync();
        Assert.Equal([1, 2], app.Numbers);
    }

    [Fact]
    public async Task Publishing_again_after_a_failed_save_needs_a_cleared_tracker()
    {
        var app = await StartAsync();
        await using var ledger = app.Open();
        ledger.Update(new Counter { Id = "missing" });
        ledger.Publish(new Numbered("a", 1));
        await Assert.ThrowsAsync<DbUpdateConcurrencyException>(() => ledger.SaveChangesAsync());

        var rejection = Assert.Throws<InvalidOperationException>(() => ledger.Publish(new Numbered("a", 1)));
        ledger.ChangeTracker.Clear();
        ledger.Publish(new Numbered("a", 1));
        await ledger.SaveChangesAsync();

        Assert.Contains("ChangeTracker.Clear()", rejection.Message, StringComparison.Ordinal);
        await app.OutboxIsEmptyAsync();
        Assert.Equal([1], app.Numbers);
    }

    [Fact]
    public async Task Event_takes_effect_once_if_a_save_is_retried_after_a_lost_reply()
    {
        var app = await StartAsync(new App { Retries = true });
        app.Faults.LoseNextCommitReply();
        await app.PublishAsync(1);
        await app.Redis.WaitUntilIdleAsync();
        Assert.Equal([1, 1], app.Numbers);

        await StartAsync(new App { Redis = app.Redis, Handle = App.NoteAsync });
        await app.Redis.WaitUntilIdleAsync();

        Assert.Equal([1], await app.NotesAsync());
    }

    // https://github.com/JasperFx/wolverine/issues/3121
    [Fact]
    public async Task Timers_are_scheduled_replaced_and_cancelled_by_a_plain_save()
    {
        var app = await StartAsync(new App { Handle = App.NoteAsync });
        await app.SaveAsync(ledger =>
        {
            ledger.Schedule(new Numbered("a", 1), TimeSpan.FromSeconds(1), "replaced");
            ledger.Schedule(new Numbered("a", 2), TimeSpan.FromSeconds(1), key: 7);
            ledger.Schedule(new Numbered("a", 3), app.Redis.Clock.GetUtcNow().AddSeconds(2));
            Assert.Null(ledger.Database.CurrentTransaction);
        });
        await app.SaveAsync(ledger =>
        {
            ledger.Schedule(new Numbered("a", 4), TimeSpan.FromSeconds(3), "replaced");
            ledger.CancelScheduled<Numbered>(7);
        });

        await app.Redis.AdvanceAsync(TimeSpan.FromSeconds(2));
        Assert.Equal([3], app.Numbers);
        await app.Redis.AdvanceAsync(TimeSpan.FromSeconds(1));
        Assert.Equal([3, 4], app.Numbers);
    }

    // https://github.com/MassTransit/MassTransit/pull/6216
    [Fact]
    public async Task Row_that_cannot_be_published_is_reported_and_blocks_only_its_key()
    {
        var app = await StartAsync();
        var content = await SaveBrokenRowAsync(app);
        await app.PublishAsync(4, "a");
        await app.PublishAsync(5, "b");
        await app.Redis.WaitUntilIdleAsync();

        Assert.Equal([3, 5], app.Numbers);
        Assert.Equal(HealthStatus.Degraded, (await app.HealthAsync()).Status);
        Assert.Single(await app.ReadAsync(ledger => ledger.Outbox.Where(row => row.Error != null)));
        Assert.Single(app.Log.Lines, line => line.Level == LogLevel.Error);

        await using var repair = app.Open();
        await repair.Outbox.Where(row => row.Error != null).ExecuteUpdateAsync(set => set.SetProperty(row => row.Content, content));
        await app.Redis.AdvanceAsync(TimeSpan.FromSeconds(1));

        Assert.Equal([3, 5, 1, 2, 4], app.Numbers);
        Assert.Equal(HealthStatus.Healthy, (await app.HealthAsync()).Status);
    }

    [Fact]
    public async Task Metrics_report_the_lag_and_the_failed_rows()
    {
        var app = await StartAsync();
        await SaveBrokenRowAsync(app);
        HashSet<string> seen = [];
        using var listener = new MeterListener();
        listener.InstrumentPublished = (instrument, _) => listener.EnableMeasurementEvents(instrument);
        listener.SetMeasurementEventCallback<double>((instrument, value, _, _) =>
        {
            if (instrument.IsObservable && value >= 1)
            {
                seen.Add(instrument.Name);
            }
        });
        listener.Start();

        await Eventually.HoldsAsync(
            async () =>
            {
                await app.Redis.AdvanceAsync(TimeSpan.FromSeconds(5));
                listener.RecordObservableInstruments();
                Assert.Superset(new HashSet<string> { "redis.outbox.lag", "redis.outbox.failed" }, seen);
            },
            "both gauges have a value");
    }

    [Fact]
    public async Task Event_keeps_its_content_id_headers_and_time()
    {
        List<EventContext> contexts = [];
        var app = await StartAsync(new App { Handle = (_, context, _) => Task.Run(() => contexts.Add(context)) });
        Said[] texts = [new(null), new(""), new("007"), new("\0\"\\ ä 😀"), new(new string('x', 3_000_000)), new(new string('y', 3_000_000))];

        await app.SaveAsync(ledger =>
        {
            Array.ForEach(texts, said => ledger.Publish(said));
            ledger.Publish(new Numbered("a", 1), new Dictionary<string, string> { ["user"] = "ann" }, "fixed");
        });
        await app.OutboxIsEmptyAsync();
        await app.Redis.WaitUntilIdleAsync();

        Assert.Equal(texts, app.Redis.Published<Said>());
        var received = Assert.Single(contexts);
        Assert.Equal("fixed", received.EventId);
        Assert.Equal("ann", received.Headers["user"]);
        Assert.Equal(app.Redis.Clock.GetUtcNow(), received.OccurredAt);
    }

    [Fact]
    public async Task Event_carries_the_trace_of_its_writer()
    {
        var app = await StartAsync();
        await using var ledger = app.Open();
        using var request = new Activity("request");
        request.Start();

        ledger.Publish(new Said("traced"));

        Assert.Contains(request.TraceId.ToString(), ledger.UnsavedRow.Content, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Relay_of_an_older_version_publishes_a_type_that_it_does_not_know()
    {
        var older = await StartAsync();
        var newer = await StartAsync(new App
        {
            Redis = older.Redis,
            Configure = redis => redis.Partition("words", 4).Event<Said>(said => said.Text!),
        });
        await newer.Get<IEventPublisher>().PublishAsync(new Said("directly"));

        await newer.SaveAsync(ledger => ledger.Publish(new Said("relayed")));

        await older.OutboxIsEmptyAsync();
        Assert.Equal([new("directly"), new("relayed")], older.Redis.Published<Said>());
    }

    [Fact]
    public async Task Application_interceptor_can_publish_during_a_save()
    {
        var app = await StartAsync(new App
        {
            Configure = redis => redis.Services.ConfigureDbContext<Ledger>(options => options.AddInterceptors(new DomainEvents())),
        });

        await app.SaveAsync(ledger => ledger.Add(new Note()));

        await app.OutboxIsEmptyAsync();
        Assert.Equal([7], app.Numbers);
    }

    [Fact]
    public async Task Save_without_a_transaction_is_rejected()
    {
        var app = await StartAsync();
        await using var ledger = app.Open();
        ledger.Database.AutoTransactionBehavior = AutoTransactionBehavior.Never;
        ledger.Add(new Note());
        ledger.Publish(new Said("kept"));

        var failure = await Assert.ThrowsAsync<DbUpdateException>(() => ledger.SaveChangesAsync());

        Assert.Contains("AutoTransactionBehavior", failure.InnerException!.Message, StringComparison.Ordinal);
        Assert.Empty(await app.NotesAsync());

        await ledger.Database.BeginTransactionAsync();
        await ledger.SaveChangesAsync();
        await ledger.Database.CommitTransactionAsync();
        await app.OutboxIsEmptyAsync();
        Assert.Single(app.Redis.Published<Said>());
    }

    [Fact]
    public async Task Unsaved_event_of_a_rolled_back_transaction_is_rejected()
    {
        var app = await StartAsync();
        await using var ledger = app.Open();
        await using (await ledger.Database.BeginTransactionAsync())
        {
            ledger.Publish(new Numbered("a", 1));
        }

        Assert.Throws<InvalidOperationException>(() => ledger.Publish(new Numbered("a", 2)));
        await Assert.ThrowsAsync<DbUpdateException>(() => ledger.SaveChangesAsync());
        ledger.ChangeTracker.Clear();
        ledger.Publish(new Numbered("a", 3));
        await ledger.SaveChangesAsync();

        await app.OutboxIsEmptyAsync();
        Assert.Equal([3], app.Numbers);
    }

    [Fact]
    public async Task Unsaved_event_is_rejected_after_a_rollback_to_a_savepoint()
    {
        var app = await StartAsync();
        await using var ledger = app.Open();
        await using var transaction = await ledger.Database.BeginTransactionAsync();
        await transaction.CreateSavepointAsync("step");
        ledger.Publish(new Numbered("a", 1));

        await transaction.RollbackToSavepointAsync("step");

        Assert.Throws<InvalidOperationException>(() => ledger.Publish(new Numbered("a", 2)));
        await Assert.ThrowsAsync<DbUpdateException>(() => ledger.SaveChangesAsync());
        ledger.ChangeTracker.Clear();
        ledger.Publish(new Numbered("a", 3));
        await ledger.SaveChangesAsync();
        await transaction.CommitAsync();
        await app.OutboxIsEmptyAsync();
        Assert.Equal([3], app.Numbers);
    }

    [Fact]
    public async Task Publishing_again_after_a_cancelled_save_is_rejected()
    {
        var app = await StartAsync();
        await using var ledger = app.Open();
        ledger.Publish(new Numbered("a", 1));

        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => ledger.SaveChangesAsync(new CancellationToken(canceled: true)));

        Assert.Throws<InvalidOperationException>(() => ledger.Publish(new Numbered("a", 1)));
    }

    [Fact]
    public async Task Application_interceptor_can_publish_while_a_handler_commits()
    {
        var app = await StartAsync(new App
        {
            Configure = redis => redis.Services.ConfigureDbContext<Ledger>(options => options.AddInterceptors(new DomainEvents())),
            Handle = (message, context, ledger) => message.Number == 1 ? App.NoteAsync(message, context, ledger) : Task.CompletedTask,
        });

        await app.Get<IEventPublisher>().PublishAsync(new Numbered("a", 1));
        await app.Redis.WaitUntilIdleAsync();

        Assert.Equal([1], await app.NotesAsync());
        Assert.Equal([1, 7], app.Numbers);
    }

    [Fact]
    public async Task Event_that_an_interceptor_adds_after_a_save_is_kept_for_the_next_save()
    {
        var app = await StartAsync(new App
        {
            Configure = redis => redis.Services.ConfigureDbContext<Ledger>(options => options.AddInterceptors(new LateEvent())),
        });
        await using var ledger = app.Open();
        await using var transaction = await ledger.Database.BeginTransactionAsync();
        ledger.Publish(new Numbered("a", 1));
        await ledger.SaveChangesAsync();

        await Assert.ThrowsAsync<InvalidOperationException>(() => transaction.CommitAsync());
        await ledger.SaveChangesAsync();
        await transaction.CommitAsync();

        await app.OutboxIsEmptyAsync();
        Assert.Equal([1, 2], app.Numbers);
    }

    [Fact]
    public async Task Commit_is_rejected_until_its_events_are_saved()
    {
        var app = await StartAsync();
        await using var ledger = app.Open();
        await using var transaction = await ledger.Database.BeginTransactionAsync();
        ledger.Publish(new Numbered("a", 1));

        await Assert.ThrowsAsync<InvalidOperationException>(() => transaction.CommitAsync());
        await ledger.SaveChangesAsync(acceptAllChangesOnSuccess: false);
        await transaction.CommitAsync();

        await app.OutboxIsEmptyAsync();
        Assert.Equal([1], app.Numbers);
    }

    [Fact]
    public async Task Outboxes_in_one_table_relay_only_their_own_rows()
    {
        var first = await StartAsync();
        await StopAppsAsync();
        var second = await StartAsync(new App { OutboxName = "other" });

        await second.SaveAsync(ledger =>
        {
            ledger.Publish(new Numbered("a", 1));
            ledger.Entry(ledger.UnsavedRow).Property(row => row.Outbox).CurrentValue = first.OutboxName;
            ledger.Publish(new Numbered("a", 2));
        });
        await second.Redis.WaitUntilIdleAsync();
        await StartAsync(new App { Redis = first.Redis });

        await second.OutboxIsEmptyAsync();
        Assert.Equal([1], first.Numbers);
        Assert.Equal([2], second.Numbers);
    }

    [Fact]
    public async Task Retried_function_with_a_fixed_event_id_takes_effect_once()
    {
        var app = await StartAsync(new App { Retries = true });
        await using var ledger = app.Open();
        app.Faults.LoseNextCommitReply();

        await ledger.Database.CreateExecutionStrategy().ExecuteAsync(() =>
        {
            ledger.ChangeTracker.Clear();
            ledger.Publish(new Numbered("a", 1), eventId: "fixed");
            return ledger.SaveChangesAsync();
        });
        await StartAsync(new App { Redis = app.Redis, Handle = App.NoteAsync });
        await app.Redis.WaitUntilIdleAsync();

        Assert.Equal([1, 1], app.Numbers);
        Assert.Equal([1], await app.NotesAsync());
    }

    /// <summary>Saves a broken row and a valid one with the key a, and one with the key b. Returns the lost content.</summary>
    private static async Task<string> SaveBrokenRowAsync(App app)
    {
        await using var ledger = app.Open();
        ledger.Publish(new Numbered("a", 1));
        var stored = ledger.Entry(ledger.UnsavedRow).Property(row => row.Content);
        var content = stored.CurrentValue;
        stored.CurrentValue = "{broken";
        ledger.Publish(new Numbered("a", 2));
        ledger.Publish(new Numbered("b", 3));
        await ledger.SaveChangesAsync();
        return content;
    }

    private sealed class LateEvent : SaveChangesInterceptor
    {
        private int _saves;

        public override ValueTask<int> SavedChangesAsync(
            SaveChangesCompletedEventData eventData, int result, CancellationToken cancellationToken = default)
        {
            if (++_saves == 1)
            {
                eventData.Context!.Publish(new Numbered("a", 2));
            }

            return new(result);
        }
    }

    private sealed class DomainEvents : SaveChangesInterceptor
    {
        public override ValueTask<InterceptionResult<int>> SavingChangesAsync(
            DbContextEventData eventData, InterceptionResult<int> result, CancellationToken cancellationToken = default)
        {
            eventData.Context!.Publish(new Numbered("a", 7));
            return new(result);
        }
    }
}
