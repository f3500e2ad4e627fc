namespace AspireRedis.EntityFrameworkCore.Tests;

/// <summary>Checks that the limits apply before SQL stores a value, and never afterwards.</summary>
[Trait("Speed", "Fast")]
public sealed class LimitTests() : SqlTestBase(TestDatabase.Sqlite())
{
    private const int MaxValue = 3 * 1024 * 1024;

    [Fact]
    public async Task Input_past_a_limit_is_refused_before_it_becomes_a_row()
    {
        var app = await StartAsync(new App { Configure = AddSaga });
        var longKey = new string('x', 4097);
        await using var ledger = app.Open();

        Assert.Throws<ArgumentException>(() => ledger.Publish(new Said(new string('x', MaxValue))));
        Assert.Throws<ArgumentException>(() => ledger.Publish(new Said(""), eventId: longKey));
        Assert.Throws<ArgumentException>(() => ledger.Publish(new Said(""), new Dictionary<string, string> { ["a"] = new('x', 65_536) }));
        Assert.Throws<ArgumentException>(() => ledger.Schedule(new Said(""), TimeSpan.Zero, longKey));
        Assert.Throws<ArgumentException>(() => ledger.Start("1", new Essay("title", new string('x', MaxValue))));
        Assert.Throws<ArgumentException>(() => ledger.Start("1", new Essay(longKey, "text")));

        Assert.Equal(0, await ledger.SaveChangesAsync());
    }

    [Fact]
    public async Task Row_of_an_earlier_release_is_relayed_although_it_exceeds_a_commit()
    {
        var app = await StartAsync();
        var text = new string('x', 9_000_000);

        await app.SaveAsync(ledger =>
        {
            ledger.Publish(new Said("small"));
            var stored = ledger.Entry(ledger.UnsavedRow).Property(row => row.Content);
            stored.CurrentValue = stored.CurrentValue.Replace("small", text, StringComparison.Ordinal);
        });
        await app.OutboxIsEmptyAsync();

        Assert.Equal([new Said(text)], app.Redis.Published<Said>());
    }

    [Fact]
    public async Task Step_whose_state_is_too_large_commits_nothing_in_SQL()
    {
        var app = await StartAsync(new App { Configure = AddSaga });

        await app.SaveAsync(ledger => ledger.Start("1", new Essay("title", "")));
        await app.Redis.WaitUntilIdleAsync();

        var saga = await app.Get<ISagas>().GetAsync<Essay>("1");
        Assert.Equal(SagaStatus.Stuck, saga?.Status);
        Assert.Contains($"at most {MaxValue}", saga!.Error);
        Assert.Empty(await app.NotesAsync());
    }

    private static void AddSaga(RedisCoordinationBuilder redis) => redis
        .AddSaga<Essay>(saga => saga.Step<WriteTooMuch>("write"))
        .Record<Essay>(record => record.Index(new RecordIndex<Essay, string>("title", essay => essay.Title)));

    [RedisName("essay")]
    private sealed record Essay(string Title, string Text);

    private sealed class WriteTooMuch(Ledger ledger) : IStep<Essay>
    {
        public Task<Next<Essay>> RunAsync(Essay state, StepContext context, CancellationToken cancellationToken)
        {
            return context.CommitAsync(ledger, WriteAsync, cancellationToken);

            async Task<Next<Essay>> WriteAsync()
            {
                await App.AddNoteAsync(ledger, 1);
                return state with { Text = new string('x', MaxValue) };
            }
        }
    }
}
