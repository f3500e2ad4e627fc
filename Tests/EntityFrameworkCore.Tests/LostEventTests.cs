using Microsoft.EntityFrameworkCore.Diagnostics;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Logging;

namespace AspireRedis.EntityFrameworkCore.Tests;

/// <summary>Tests the alarm for an event that is discarded although data was saved. MovedAppTests covers requests.</summary>
public sealed class LostEventTests() : SqlTestBase(TestDatabase.Sqlite())
{
    private App _app = null!;

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Event_beside_the_data_of_another_context_raises_an_alarm_for_a_while(bool usesTransaction)
    {
        await HandleAsync(async (ledger, billing) =>
        {
            await using var transaction = usesTransaction ? await billing.Database.BeginTransactionAsync() : null;
            Publish(ledger);
            await SaveNoteAsync(billing);
            transaction?.Commit();
        });

        await AssertAlarmAsync("Billing .*Ledger .*events:said(?!.*SaveChanges)");
        await _app.Redis.AdvanceAsync(TimeSpan.FromMinutes(15));
        Assert.Equal(HealthStatus.Healthy, (await _app.HealthAsync()).Status);
    }

    [Fact]
    public async Task Event_beside_an_update_without_SaveChanges_raises_an_alarm()
    {
        await HandleAsync(async (ledger, _) =>
        {
            Publish(ledger);
            await ledger.RunRepeatableAsync(() => ledger.Database.ExecuteSqlRawAsync("INSERT INTO Counters VALUES ('a', 1)"));
        });

        await AssertAlarmAsync("Ledger .*SaveChanges .*Publish");
    }

    [Fact]
    public async Task Event_from_SavedChanges_raises_an_alarm_even_outside_a_request()
    {
        _app = await StartAsync(new App
        {
            Configure = redis => redis.Services.ConfigureDbContext<Ledger>(options => options.AddInterceptors(new LatePublisher())),
        });

        await _app.SaveAsync(ledger => ledger.Add(new Note()));

        await AssertAlarmAsync("SavingChanges");
    }

    [Fact]
    public async Task Work_that_fails_raises_no_alarm()
    {
        await HandleAsync(async (ledger, billing) =>
        {
            Publish(ledger);
            await SaveNoteAsync(billing);
            throw new PermanentFailureException("Refused.");
        });

        await AssertNoAlarmAsync(notes: 1);
    }

    [Fact]
    public async Task Work_whose_data_is_rolled_back_raises_no_alarm()
    {
        await HandleAsync(async (ledger, billing) =>
        {
            Publish(ledger);
            await using var transaction = await billing.Database.BeginTransactionAsync();
            await SaveNoteAsync(billing);
        });

        await AssertNoAlarmAsync(notes: 0);
    }

    [Fact]
    public async Task Event_of_a_failed_save_raises_no_alarm_beside_other_data()
    {
        await HandleAsync(async (ledger, billing) =>
        {
            Publish(ledger);
            ledger.Update(new Counter { Id = "missing" });
            await Assert.ThrowsAsync<DbUpdateConcurrencyException>(() => ledger.RunRepeatableAsync(() => ledger.SaveChangesAsync()));
            await SaveNoteAsync(billing);
        });

        await AssertNoAlarmAsync(notes: 1);
    }

    [Fact]
    public async Task Event_that_is_cleared_before_any_save_raises_no_alarm()
    {
        await HandleAsync(async (ledger, _) =>
        {
            Publish(ledger);
            ledger.ChangeTracker.Clear();
            ledger.Add(new Note());
            await ledger.RunRepeatableAsync(() => ledger.SaveChangesAsync());
        });

        await AssertNoAlarmAsync(notes: 1);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Context_that_outlives_the_work_raises_an_alarm_only_if_it_never_saves(bool saves)
    {
        Ledger background = null!;
        await HandleAsync(async (_, billing) =>
        {
            await SaveNoteAsync(billing);
            background = _app.Open();
            Publish(background);
        });
        await AssertNoAlarmAsync(notes: 1);

        await (saves ? background.SaveChangesAsync() : Task.CompletedTask);
        await background.DisposeAsync();

        await (saves ? AssertNoAlarmAsync(notes: 1) : AssertAlarmAsync("Billing .*Ledger "));
    }

    private static void Publish(DbContext ledger) => ledger.Publish(new Said("unsaved"), isRepeatable: true);

    private static Task<int> SaveNoteAsync(Billing billing)
    {
        billing.Add(new Note());
        return billing.SaveChangesAsync();
    }

    private async Task HandleAsync(Func<Ledger, Billing, Task> workAsync)
    {
        _app = await StartAsync(new App
        {
            Handle = async (_, _, ledger) =>
            {
                await using var billing = await _app.Get<IDbContextFactory<Billing>>().CreateDbContextAsync();
                await workAsync(ledger, billing);
            },
        });
        await _app.PublishAsync(1);
    }

    private async Task AssertAlarmAsync(string pattern)
    {
        var alarm = await Assert.ThrowsAsync<InvalidOperationException>(() => _app.Redis.WaitUntilIdleAsync());
        var health = await _app.HealthAsync();
        Assert.Matches(pattern, alarm.Message);
        Assert.Equal((HealthStatus.Degraded, alarm.Message), (health.Status, health.Description));
        Assert.Contains(_app.Log.Lines, line => line.Level == LogLevel.Error && line.Text.Contains(alarm.Message));
    }

    private async Task AssertNoAlarmAsync(int notes)
    {
        await _app.Redis.WaitUntilIdleAsync();
        Assert.Equal(notes, (await _app.NotesAsync()).Count);
        Assert.Equal(HealthStatus.Healthy, (await _app.HealthAsync()).Status);
    }

    private sealed class LatePublisher : SaveChangesInterceptor
    {
        public override ValueTask<int> SavedChangesAsync(
            SaveChangesCompletedEventData eventData, int result, CancellationToken cancellationToken = default)
        {
            Publish(eventData.Context!);
            return new(result);
        }
    }
}
