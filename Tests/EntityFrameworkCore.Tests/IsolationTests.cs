using System.Data;
using System.Data.Common;
using Microsoft.EntityFrameworkCore.Diagnostics;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace AspireRedis.EntityFrameworkCore.Tests;

/// <summary>Tests concurrent final commits on PostgreSQL, with rows that have no concurrency token.</summary>
public sealed class IsolationTests(PostgresFixture postgres, RedisFixture redis)
    : SqlTestBase(TestDatabase.On(postgres)), IClassFixture<PostgresFixture>, IClassFixture<RedisFixture>
{
    [ProgramFact(RequiredProgram.PostgreSql)]
    public async Task Events_that_decrement_one_row_on_two_instances_lose_no_update()
    {
        const int Events = 500;
        App[] apps = [await StartAsync(CreateApp()), await StartAsync(CreateApp())];
        await apps[0].SaveAsync(ledger => ledger.Add(new Note { Number = 1000 }));

        await apps[0].SaveAsync(ledger => Array.ForEach(new int[Events], _ => ledger.Publish(new Said("sold"))));
        await Eventually.TrueAsync(
            async () => (await apps[0].ReadAsync(ledger => ledger.Inbox)).Count == Events, "all are handled", TimeSpan.FromMinutes(3));

        Assert.Equal([1000 - Events], await apps[0].NotesAsync());
        Assert.Equal(0, (await apps[0].Get<IConsumerGroups>().DescribeAsync("events:said", "stock"))!.DeadLetters);
        var efLines = apps.SelectMany(app => app.Log.Lines).Where(line => line.Category.StartsWith("Microsoft.Entity", StringComparison.Ordinal));
        Assert.DoesNotContain(efLines, line => line.Level == LogLevel.Error && line.Text.Contains("Notes", StringComparison.Ordinal));

        App CreateApp() => new() { RedisConnection = redis.ConnectionString, Configure = add => add.AddHandler<Said, Decrement>("stock") };
    }

    [ProgramFact(RequiredProgram.PostgreSql)]
    public async Task Event_with_endless_conflicts_is_deferred_without_a_failure()
    {
        List<long> deliveryCounts = [];
        var app = await StartAsync(new App
        {
            Handle = (_, context, ledger) => context.CommitAsync(ledger, async () =>
            {
                deliveryCounts.Add(context.DeliveryCount);
                var note = await ledger.Notes.SingleAsync();
                if (deliveryCounts.Count <= 8)
                {
                    await postgres.ExecuteAsync(ledger.Database.GetDbConnection().Database, """UPDATE "Notes" SET "Number" = "Number" + 10""");
                }

                ledger.Entry(note).Property(changed => changed.Number).CurrentValue++;
            }),
        });
        await app.SaveAsync(ledger => ledger.Add(new Note()));

        await app.PublishAsync(1);
        await app.Redis.WaitUntilIdleAsync();
        Assert.Equal(8, deliveryCounts.Count);
        await app.Redis.AdvanceAsync(TimeSpan.FromSeconds(2));

        Assert.Equal([81], await app.NotesAsync());
        Assert.All(deliveryCounts, count => Assert.Equal(1, count));
    }

    [ProgramTheory(RequiredProgram.PostgreSql)]
    [InlineData(null, 2)]
    [InlineData(IsolationLevel.Serializable, 1)]
    public async Task Only_Serializable_prevents_write_skew(IsolationLevel? level, int notes)
    {
        using var bothHaveRead = new CountdownEvent(2);
        var app = await StartAsync(new App
        {
            Handle = (_, context, ledger) => level is { } chosen
                ? context.CommitAsync(ledger, () => AddIfNoneAsync(ledger), chosen)
                : context.CommitAsync(ledger, () => AddIfNoneAsync(ledger)),
        });

        await app.PublishAsync(1, key: "a");
        await app.PublishAsync(2, key: "b");
        await app.Redis.WaitUntilIdleAsync();

        Assert.Equal(notes, (await app.NotesAsync()).Count);

        async Task AddIfNoneAsync(Ledger ledger)
        {
            var isFirst = !await ledger.Notes.AnyAsync();
            if (!bothHaveRead.IsSet)
            {
                bothHaveRead.Signal();
                await Eventually.TrueAsync(() => bothHaveRead.IsSet, "both have read");
            }

            if (isFirst)
            {
                ledger.Add(new Note());
            }
        }
    }

    [ProgramTheory(RequiredProgram.PostgreSql)]
    [InlineData(nameof(Announcer.TransactionStartedAsync))]
    [InlineData(nameof(Announcer.SavingChangesAsync))]
    [InlineData(nameof(Announcer.SavedChangesAsync))]
    [InlineData(nameof(Announcer.TransactionCommittingAsync))]
    public async Task Interceptor_can_publish_at_each_point_of_a_final_commit(string point)
    {
        var announcer = new Announcer();
        var app = await StartAsync(new App
        {
            Configure = add => add.Services.ConfigureDbContext<Ledger>(
                options => options.AddInterceptors(announcer), ServiceLifetime.Singleton),
            Handle = (message, context, ledger) =>
            {
                announcer.Arm(ledger, point);
                return App.NoteAsync(message, context, ledger);
            },
        });

        await app.PublishAsync(1);
        await app.Redis.WaitUntilIdleAsync();

        Assert.Equal([new Said(point)], app.Redis.Published<Said>());
        Assert.Equal([1], await app.NotesAsync());
    }

    private sealed class Decrement(Ledger ledger) : IEventHandler<Said>
    {
        public Task HandleAsync(Said message, EventContext context, CancellationToken cancellationToken)
            => context.CommitAsync(ledger, async () =>
            {
                var note = await ledger.Notes.SingleAsync(cancellationToken);
                ledger.Entry(note).Property(changed => changed.Number).CurrentValue--;
            }, cancellationToken);
    }

    private sealed class Announcer : SaveChangesInterceptor, IDbTransactionInterceptor
    {
        private DbContext? _context;
        private string? _point;

        public void Arm(DbContext context, string point)
        {
            _context = context;
            _point = point;
        }

        public ValueTask<DbTransaction> TransactionStartedAsync(
            DbConnection connection,
            TransactionEndEventData eventData,
            DbTransaction result,
            CancellationToken cancellationToken = default)
        {
            TryPublish(eventData, nameof(TransactionStartedAsync));
            return new(result);
        }

        public override ValueTask<InterceptionResult<int>> SavingChangesAsync(
            DbContextEventData eventData, InterceptionResult<int> result, CancellationToken cancellationToken = default)
        {
            TryPublish(eventData, nameof(SavingChangesAsync));
            return new(result);
        }

        public override ValueTask<int> SavedChangesAsync(
            SaveChangesCompletedEventData eventData, int result, CancellationToken cancellationToken = default)
        {
            TryPublish(eventData, nameof(SavedChangesAsync));
            return new(result);
        }

        public async ValueTask<InterceptionResult> TransactionCommittingAsync(
            DbTransaction transaction,
            TransactionEventData eventData,
            InterceptionResult result,
            CancellationToken cancellationToken = default)
        {
            if (TryPublish(eventData, nameof(TransactionCommittingAsync)))
            {
                await eventData.Context!.SaveChangesAsync(cancellationToken);
            }

            return result;
        }

        private bool TryPublish(DbContextEventData eventData, string point)
        {
            if (eventData.Context != _context || point != _point)
            {
                return false;
            }

            _point = null;
            eventData.Context!.Publish(new Said(point));
            return true;
        }
    }
}
