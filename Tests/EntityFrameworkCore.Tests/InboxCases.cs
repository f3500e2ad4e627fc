using AspireRedis.Testing;
using Microsoft.EntityFrameworkCore.Infrastructure;
using Microsoft.EntityFrameworkCore.Storage;
using Microsoft.Extensions.Logging;

namespace AspireRedis.EntityFrameworkCore.Tests;

/// <summary>Tests the inbox with the in-memory Redis. A link names the report about another inbox that led to the test.</summary>
public abstract class InboxCases(TestDatabase database) : SqlTestBase(database)
{
    [Fact]
    public async Task Duplicate_changes_nothing_and_publishes_nothing()
    {
        List<bool> results = [];
        var app = await StartAsync(new App
        {
            Handle = async (message, context, ledger) => results.Add(await context.CommitAsync(ledger, () =>
            {
                ledger.Publish(new Said("handled"));
                return App.AddNoteAsync(ledger, message.Number);
            })),
        });
        await HandleAsync(app);

        app.Redis.Redeliver<Numbered>();
        await app.Redis.WaitUntilIdleAsync();

        Assert.Equal([true, false], results);
        Assert.Empty(app.Problems);
        Assert.DoesNotContain(app.Log.Lines, line => line.Exception is DbUpdateException && line.Level == LogLevel.Error);
        Assert.Equal([1], await app.NotesAsync());
        Assert.Single(app.Redis.Published<Said>());
    }

    [Fact]
    public async Task Plain_SQL_in_the_transaction_takes_effect_once_despite_a_retry_and_a_duplicate()
    {
        var writes = 0;
        var app = await StartAsync(new App
        {
            Handle = (_, context, ledger) => context.CommitAsync(ledger, async () =>
            {
                await using var command = ledger.Database.GetDbConnection().CreateCommand();
                command.Transaction = ledger.Database.CurrentTransaction!.GetDbTransaction();
                command.CommandText = AddTenToCounters(ledger);
                await command.ExecuteNonQueryAsync();
                writes++;
                if (writes == 1)
                {
                    throw new TimeoutException("The first attempt fails after its write.");
                }
            }),
        });
        await app.SaveAsync(ledger => ledger.Add(new Counter { Id = "balance" }));

        await app.PublishAsync(1);
        await app.Redis.AdvanceAsync(TimeSpan.FromSeconds(10));
        app.Redis.Redeliver<Numbered>();
        await app.Redis.WaitUntilIdleAsync();

        Assert.Equal(3, writes);
        Assert.Equal([10], await app.ReadAsync(ledger => ledger.Counters.Select(counter => counter.Value)));
    }

    [Fact]
    public async Task Duplicate_that_fails_on_the_data_of_the_first_copy_is_acknowledged()
    {
        var app = await StartAsync(new App
        {
            Handle = (_, context, ledger) => context.CommitAsync(ledger, async () =>
            {
                if (await ledger.Notes.AnyAsync())
                {
                    throw new PermanentFailureException("The note exists.");
                }

                ledger.Add(new Note());
            }),
        });
        await HandleAsync(app);

        app.Redis.Redeliver<Numbered>();
        await app.Redis.WaitUntilIdleAsync();

        Assert.Empty(app.Redis.DeadLetters());
    }

    // https://github.com/MassTransit/MassTransit/issues/1089
    [Fact]
    public async Task Failed_attempt_leaves_no_row_and_no_event()
    {
        var app = await StartAsync(new App
        {
            Handle = (_, context, ledger) => context.CommitAsync(ledger, async () =>
            {
                ledger.Add(new Note { Number = context.DeliveryCount });
                ledger.Publish(new Said($"attempt {context.DeliveryCount}"));
                await ledger.SaveChangesAsync();
                Assert.Equal(2, context.DeliveryCount);
            }),
        });

        await HandleAsync(app);
        await app.Redis.AdvanceAsync(TimeSpan.FromSeconds(1));

        Assert.Equal([2], await app.NotesAsync());
        Assert.Equal([new Said("attempt 2")], app.Redis.Published<Said>());
    }

    // https://github.com/MassTransit/MassTransit/issues/4474
    [Fact]
    public async Task Retry_of_the_execution_strategy_starts_without_tracked_entities()
    {
        var runs = 0;
        var app = await StartAsync(new App
        {
            Retries = true,
            Handle = (_, context, ledger) => context.CommitAsync(ledger, async () =>
            {
                runs++;
                var counter = await ledger.Counters.AsTracking().SingleAsync();
                counter.Value++;
                ledger.Publish(new Said($"{counter.Value}"));
            }),
        });
        await app.SaveAsync(ledger => ledger.Add(new Counter { Id = "a" }));
        app.Faults.FailNextCommit();

        await HandleAsync(app);

        Assert.Equal(2, runs);
        Assert.Equal([1], await app.ReadAsync(ledger => ledger.Counters.Select(counter => counter.Value)));
        Assert.Equal([new Said("1")], app.Redis.Published<Said>());
    }

    [Fact]
    public async Task Commit_whose_reply_is_lost_returns_true()
    {
        List<bool> results = [];
        var app = await StartAsync(new App
        {
            Retries = true,
            Handle = async (message, context, ledger) => results.Add(await App.NoteAsync(message, context, ledger)),
        });
        app.Faults.LoseNextCommitReply();

        await HandleAsync(app);

        Assert.Equal([true], results);
        Assert.Equal([1], await app.NotesAsync());
    }

    [Fact]
    public async Task Commit_returns_the_result_of_its_function_and_a_duplicate_has_none()
    {
        List<FinalCommitResult<bool>> results = [];
        var app = await StartAsync(new App
        {
            Handle = async (_, context, ledger) => results.Add(await context.CommitAsync(ledger, () => ledger.Notes.AnyAsync())),
        });
        await HandleAsync(app);

        app.Redis.Redeliver<Numbered>();
        await app.Redis.WaitUntilIdleAsync();

        Assert.Equal([true, false], results.Select(result => result.HasCommitted));
        Assert.False(results[0].Result);
        Assert.Throws<InvalidOperationException>(() => results[1].Result);
    }

    [Theory]
    [InlineData(false, 2)]
    [InlineData(true, 1)]
    public async Task Result_is_from_the_run_that_has_committed(bool isOnlyReplyLost, int committedRun)
    {
        var runs = 0;
        FinalCommitResult<int>? commit = null;
        App app = null!;
        app = await StartAsync(new App
        {
            Retries = true,
            Handle = async (_, context, ledger) =>
            {
                // The search for the commit fails too, so the execution strategy runs the function again.
                var searches = 0;
                app.Faults.BeforeConnect = () => Outbox.IsInOwnWork || runs != 1 || ++searches > 1
                    ? Task.CompletedTask
                    : throw new TimeoutException();
                commit = await context.CommitAsync(ledger, async () =>
                {
                    await App.AddNoteAsync(ledger, ++runs);
                    return runs;
                });
            },
        });
        Action fail = isOnlyReplyLost ? app.Faults.LoseNextCommitReply : app.Faults.FailNextCommit;
        fail();

        await HandleAsync(app);

        Assert.Equal((2, committedRun), (runs, commit!.Result));
        Assert.Equal([committedRun], await app.NotesAsync());
    }

    [Fact]
    public async Task Event_is_not_retried_if_its_handler_throws_after_the_commit()
    {
        var calls = 0;
        var app = await StartAsync(new App
        {
            Handle = async (message, context, ledger) =>
            {
                calls++;
                await App.NoteAsync(message, context, ledger);
                throw new InvalidOperationException("Too late.");
            },
        });

        await HandleAsync(app);
        await app.Redis.AdvanceAsync(TimeSpan.FromSeconds(2));

        Assert.Equal(1, calls);
    }

    [Fact]
    public async Task Group_that_is_restarted_handles_its_events_again()
    {
        var app = await StartAsync(new App { Handle = App.NoteAsync });
        await HandleAsync(app);

        await app.Get<IConsumerGroups>().RestartAsync(App.Stream, "notes", StartPosition.Beginning);
        await app.Redis.WaitUntilIdleAsync();

        Assert.Equal([1, 1], await app.NotesAsync());
    }

    [Fact]
    public async Task Each_group_has_its_own_marks()
    {
        var app = await StartAsync(new App
        {
            Handle = App.NoteAsync,
            Configure = redis => redis.AddHandler<Numbered, NoteHandler>("second"),
        });

        await HandleAsync(app);

        Assert.Equal([1, 1], await app.NotesAsync());
    }

    [Fact]
    public async Task Give_up_handler_commits_once_and_leaves_the_event_unhandled()
    {
        var calls = 0;
        var app = await StartAsync(new App
        {
            Handle = (message, context, ledger)
                => ++calls < 3 ? throw new PermanentFailureException("Not yet.") : App.NoteAsync(message, context, ledger),
            GiveUp = (context, ledger) => context.CommitAsync(ledger, () => App.AddNoteAsync(ledger, -1)),
        });
        await HandleAsync(app);

        for (var i = 0; i < 2; i++)
        {
            await app.Get<IDeadLetters>().RequeueAsync(App.Stream, app.Redis.DeadLetters().Single().Id, evenIfCompensated: true);
            await app.Redis.WaitUntilIdleAsync();
        }

        Assert.Equal([-1, 1], await app.NotesAsync());
    }

    [Fact]
    public async Task Give_up_handler_is_skipped_for_an_event_that_has_committed()
    {
        var calls = 0;
        var app = await StartAsync(new App
        {
            Handle = (message, context, ledger)
                => ++calls > 1 ? throw new PermanentFailureException("Known.") : App.NoteAsync(message, context, ledger),
            GiveUp = (context, _) => context.CommitAsync(tx => tx.Publish(new Said("refund"))),
        });
        await HandleAsync(app);

        app.Redis.Redeliver<Numbered>();
        await app.Redis.WaitUntilIdleAsync();

        Assert.Empty(app.Redis.DeadLetters());
        Assert.Empty(app.Redis.Published<Said>());
    }

    // https://github.com/JasperFx/wolverine/issues/1876
    [Fact]
    public async Task Marks_are_removed_after_the_retention_period()
    {
        var app = await StartAsync(new App { Handle = App.NoteAsync });
        var clock = (TestClock)app.Redis.Clock;
        await HandleAsync(app);
        clock.Advance(TimeSpan.FromDays(1));
        await HandleAsync(app);
        var younger = clock.GetUtcNow().ToUnixTimeMilliseconds();

        clock.Advance(TimeSpan.FromDays(6));

        await Eventually.HoldsAsync(
            async () =>
            {
                clock.Advance(TimeSpan.FromMinutes(1));
                Assert.Equal([younger], await app.ReadAsync(ledger => ledger.Inbox.Select(mark => mark.HandledAt)));
            },
            "only the younger mark remains");
    }

    [Fact]
    public Task Event_outside_the_final_commit_is_rejected() => AssertRejectedAsync(
        "isRepeatable", (_, ledger) => Task.Run(() => ledger.Publish(new Said("twice"))));

    [Fact]
    public async Task Event_outside_the_final_commit_is_accepted_if_it_is_repeatable()
    {
        var app = await StartAsync(new App
        {
            Handle = (_, context, ledger) =>
            {
                ledger.Publish(new Said("declared"), eventId: context.EventId, isRepeatable: true);
                return ledger.SaveChangesAsync();
            },
        });

        await HandleAsync(app);

        Assert.Single(app.Redis.Published<Said>());
    }

    [Fact]
    public Task Entity_that_is_tracked_before_the_commit_is_rejected() => AssertRejectedAsync("tracks a Note", (context, ledger) =>
    {
        ledger.Add(new Note());
        return context.CommitAsync(ledger, () => Task.CompletedTask);
    });

    [Fact]
    public async Task Query_without_tracking_is_allowed_before_the_commit()
    {
        var app = await StartAsync(new App
        {
            Handle = async (_, context, ledger) =>
            {
                var counter = await ledger.Counters.AsNoTracking().SingleAsync();
                await context.CommitAsync(ledger, () => App.AddNoteAsync(ledger, counter.Value));
            },
        });
        await app.SaveAsync(ledger => ledger.Add(new Counter { Id = "a", Value = 5 }));

        await HandleAsync(app);

        Assert.Equal([5], await app.NotesAsync());
    }

    [Fact]
    public Task Open_transaction_is_rejected() => AssertRejectedAsync("already open", async (context, ledger) =>
    {
        await using var transaction = await ledger.Database.BeginTransactionAsync();
        await context.CommitAsync(ledger, () => App.AddNoteAsync(ledger, 1));
    });

    [Fact]
    public Task Function_that_ends_its_transaction_is_rejected() => AssertRejectedAsync(
        "must not commit or roll back", (context, ledger) => context.CommitAsync(ledger, () => ledger.Database.RollbackTransactionAsync()));

    [Fact]
    public Task Unit_of_work_that_replaces_the_transaction_is_told_to_join_it() => AssertRejectedAsync<TransactionLostException>(
        "must join the current transaction",
        (context, ledger) => context.CommitAsync(ledger, async () =>
        {
            await ledger.Database.CurrentTransaction!.DisposeAsync();
            await using var own = await ledger.Database.BeginTransactionAsync();
            ledger.Add(new Note());
            await ledger.SaveChangesAsync();
            await own.GetDbTransaction().CommitAsync();
        }));

    [Fact]
    public Task Function_that_commits_by_itself_changes_nothing() => AssertRejectedAsync(
        "must not commit or roll back",
        (context, ledger) => context.CommitAsync(ledger, async () =>
        {
            ledger.Add(new Note());
            await ledger.SaveChangesAsync();
            await ledger.Database.CommitTransactionAsync();
        }));

    [Fact]
    public Task Second_final_commit_in_Redis_is_rejected() => AssertRejectedAsync("only one final commit", async (context, ledger) =>
    {
        await context.CommitAsync(ledger, () => Task.CompletedTask);
        await context.CommitAsync(tx => tx.Publish(new Said("second")));
    });

    [Fact]
    public async Task Failed_commit_fails_the_delivery_even_if_the_handler_catches_it()
    {
        var app = await StartAsync(new App
        {
            Handle = (message, context, ledger) => Record.ExceptionAsync(() => App.NoteAsync(message, context, ledger)).AsTask(),
        });
        app.Faults.FailNextCommit();

        await HandleAsync(app);
        Assert.Empty(await app.NotesAsync());
        await app.Redis.AdvanceAsync(TimeSpan.FromSeconds(1));

        Assert.Equal([1], await app.NotesAsync());
    }

    [Fact]
    public async Task Repeated_delivery_changes_nothing_in_SQL_after_a_commit_in_Redis()
    {
        var runs = 0;
        var app = await StartAsync(new App
        {
            Handle = (message, context, ledger) => ++runs == 1
                ? context.CommitAsync(tx => tx.Publish(new Said("handled")))
                : App.NoteAsync(message, context, ledger),
        });
        app.Redis.LoseNextReply<Said>();

        await HandleAsync(app);
        await app.Redis.AdvanceAsync(TimeSpan.FromMinutes(1));

        Assert.Single(app.Redis.Published<Said>());
        Assert.Empty(await app.NotesAsync());
        Assert.Empty(app.Redis.DeadLetters());
    }

    [Fact]
    public async Task Database_error_counts_as_a_failed_delivery_only_if_the_inbox_can_be_read()
    {
        List<long> counts = [];
        var app = await StartAsync(new App
        {
            Handle = (_, context, ledger) =>
            {
                counts.Add(context.DeliveryCount);
                return context.CommitAsync(ledger, () => ledger.Database.ExecuteSqlRawAsync("DELETE FROM missing_table"));
            },
        });

        // A missing table stands for an outage, because the test needs the database to detect that the outbox is idle.
        await using var owner = app.Open();
        var schema = owner.Database.IsNpgsql() ? $"{owner.Model.GetDefaultSchema() ?? "public"}." : "";
        await app.ExecuteAsync($"ALTER TABLE {schema}redis_inbox RENAME TO hidden");
        await HandleAsync(app);
        await app.Redis.AdvanceAsync(TimeSpan.FromSeconds(1));
        await app.ExecuteAsync($"ALTER TABLE {schema}hidden RENAME TO redis_inbox");
        await app.Redis.AdvanceAsync(TimeSpan.FromSeconds(4));

        Assert.Equal([1, 1, 1, 2], counts.Take(4));
    }

    private static async Task HandleAsync(App app)
    {
        await app.Get<IEventPublisher>().PublishAsync(new Numbered("a", 1));
        await app.Redis.WaitUntilIdleAsync();
    }

    // Some of the databases have their own schema and names.
    private static string AddTenToCounters(Ledger ledger)
    {
        var sql = ledger.GetService<ISqlGenerationHelper>();
        var counters = ledger.Counters.EntityType;
        var table = sql.DelimitIdentifier(counters.GetTableName()!, counters.GetSchema());
        var column = sql.DelimitIdentifier(counters.GetProperty(nameof(Counter.Value)).GetColumnName());
        return $"UPDATE {table} SET {column} = {column} + 10";
    }

    private Task AssertRejectedAsync(string reason, Func<EventContext, Ledger, Task> handle)
        => AssertRejectedAsync<InvalidOperationException>(reason, handle);

    private async Task AssertRejectedAsync<TException>(string reason, Func<EventContext, Ledger, Task> handle)
        where TException : Exception
    {
        Exception? failure = null;
        var app = await StartAsync(new App
        {
            Handle = async (_, context, ledger) => failure = await Record.ExceptionAsync(() => handle(context, ledger)),
        });

        // A failed final commit fails the attempt although the handler has caught the error, so the wait throws it too.
        var thrown = await Record.ExceptionAsync(() => HandleAsync(app));

        Assert.Contains(reason, Assert.IsType<TException>(failure).Message, StringComparison.Ordinal);
        Assert.Same(failure, thrown ?? failure);
        Assert.Empty(await app.NotesAsync());
        Assert.Empty(app.Redis.Published<Said>());
    }

    private sealed class NoteHandler(Ledger ledger) : IEventHandler<Numbered>
    {
        public Task HandleAsync(Numbered message, EventContext context, CancellationToken cancellationToken)
            => App.NoteAsync(message, context, ledger);
    }
}
