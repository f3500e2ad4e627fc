using AspireRedis.Harness;
using AspireRedis.Testing;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Queue.Operating;

/// <summary>An event whose give-up handler has run is handled again only after a confirmation.</summary>
public abstract class CompensationCases : TestHosts
{
    private Func<EventContext, Task> _giveUp = context => context.CommitAsync(tx => CreditAsync(tx, "refunds"));

    protected IDeadLetters Letters => Get<IDeadLetters>();

    [Fact]
    public async Task Refunded_order_is_shipped_only_after_a_confirmation()
    {
        var letter = await GiveUpAsync();
        OnEvent = (_, context, _) => CreditAsync(context);

        var refusal = await Assert.ThrowsAsync<InvalidOperationException>(() => Letters.RequeueAsync(Stream, letter.Id));
        var all = await Letters.RequeueAllAsync(Stream);

        Assert.Contains("evenIfCompensated", refusal.Message, StringComparison.Ordinal);
        Assert.Equal(new DeadLetterBatch(0, null) { Skipped = 1 }, all);
        Assert.Equal(letter.Id, Assert.Single(await UntilFinishedAsync(deadLetters: 1)).Id);
        Assert.Equal((1, null), (await BalanceAsync("refunds"), await BalanceAsync()));

        Assert.NotNull(await Letters.RequeueAsync(Stream, letter.Id, evenIfCompensated: true));

        await UntilFinishedAsync(deadLetters: 0);
        Assert.Equal((1, 1), (await BalanceAsync("refunds"), await BalanceAsync()));
    }

    [Theory]
    [InlineData("returns")]
    [InlineData("fails")]
    [InlineData("fails for good")]
    [InlineData("fails after its commit")]
    public async Task Dead_letter_is_compensated_however_the_give_up_handler_ends(string ending)
    {
        _giveUp = async context =>
        {
            switch (ending)
            {
                case "fails":
                    throw new IOException("The bank does not answer.");
                case "fails for good":
                    throw new PermanentFailureException("The card is unknown.");
                case "fails after its commit":
                    await CreditAsync(context);
                    throw new IOException("The mail server does not answer.");
            }
        };

        var letter = await GiveUpAsync();

        Assert.True(letter.IsCompensated);
    }

    [Fact]
    public async Task Requeue_of_all_skips_and_counts_only_the_compensated_dead_letters()
    {
        OnEvent = (_, _, _) => throw new PermanentFailureException("The carrier has refused our key.");
        await StartAsync(redis => redis.AddHandler<Credited, Refunding>("bank").AddHandler<Credited, Plain>("audit"));
        await Store.WriteAsync(tx => Array.ForEach(["ann", "bob", "cy"], id => tx.Publish(new Credited(id))));
        var letters = await UntilFinishedAsync(deadLetters: 6);
        Assert.All(letters, letter => Assert.Equal(letter.Group == "bank", letter.IsCompensated));
        Assert.Equal(3, (await Letters.CountAsync(Stream, new() { IsCompensated = true })).Count);
        OnEvent = (_, _, _) => Task.CompletedTask;

        var first = await Letters.RequeueAllAsync(Stream, count: 2);
        var second = await Letters.RequeueAllAsync(Stream, cursor: first.Next);

        Assert.Equal((2, 1, 3), (first.Count, second.Count, first.Skipped + second.Skipped));
        Assert.All(await UntilFinishedAsync(deadLetters: 3), letter => Assert.Equal("bank", letter.Group));
        Assert.Equal(0, (await Letters.CountAsync(Stream, new() { IsCompensated = false })).Count);
        Assert.Equal(new DeadLetterBatch(3, null), await Letters.RequeueAllAsync(Stream, filter: null, evenIfCompensated: true));
        await UntilFinishedAsync(deadLetters: 0);
    }

    [Fact]
    public async Task Event_stays_compensated_if_a_release_without_a_give_up_handler_fails_too()
    {
        await StartAsync();
        OnEvent = (_, _, _) => throw new PermanentFailureException("The carrier has refused our key.");
        var refunding = await StartAsync(redis => redis.AddHandler<Credited, Refunding>("bank"));
        await Events.PublishAsync(new Credited("ann"));
        var letter = Assert.Single(await UntilFinishedAsync(deadLetters: 1));
        await StopAndDisposeAsync(refunding);
        await StartAsync(redis => redis.AddHandler<Credited, Plain>("bank"));

        await Letters.RequeueAsync(Stream, letter.Id, evenIfCompensated: true);

        var again = Assert.Single(await UntilFinishedAsync(deadLetters: 1));
        Assert.NotEqual(letter.Id, again.Id);
        Assert.True(again.IsCompensated);
    }

    [Fact]
    public async Task Event_that_cannot_be_read_is_not_compensated()
    {
        await StartAsync(redis => redis.AddHandler<Credited, Refunding>("bank"));

        await AppendAsync($"{Stream}:{{default}}", "accountId", "ann");

        Assert.False(Assert.Single(await UntilFinishedAsync(deadLetters: 1)).IsCompensated);
        Assert.Null(await BalanceAsync("refunds"));
    }

    /// <summary>Appends an entry as another program does.</summary>
    protected abstract Task AppendAsync(string key, string field, string value);

    protected async Task<DeadLetter> GiveUpAsync()
    {
        OnEvent = (_, _, _) => throw new PermanentFailureException("The carrier has refused our key.");
        await StartAsync(redis => redis.AddHandler<Credited, Refunding>("bank", group => group.MaxDeliveries = 1));
        await Events.PublishAsync(new Credited("ann"));
        return Assert.Single(await UntilFinishedAsync(deadLetters: 1));
    }

    protected async Task<IReadOnlyList<DeadLetter>> UntilFinishedAsync(int deadLetters)
    {
        await Eventually.TrueAsync(
            async () => await Get<IConsumerGroups>().DescribeAsync(Stream, "bank") is { Lag: 0, Pending: 0 } status
                && status.DeadLetters == deadLetters,
            $"the group is idle, and the stream has {deadLetters} dead letters");
        return (await Letters.ListAsync(Stream)).Items;
    }

    private class Plain(TestHosts test) : IEventHandler<Credited>
    {
        protected CompensationCases Test => (CompensationCases)test;

        public Task HandleAsync(Credited message, EventContext context, CancellationToken cancellationToken)
            => Test.OnEvent(message, context, cancellationToken);
    }

    private sealed class Refunding(TestHosts test) : Plain(test), IGiveUpHandler<Credited>
    {
        public Task HandleGiveUpAsync(Credited message, EventContext context, string reason, CancellationToken cancellationToken)
            => Test._giveUp(context);
    }
}

[Trait("Speed", "Fast")]
public sealed class MemoryCompensationTests : CompensationCases
{
    private readonly InMemoryRedis _redis = new(TimeProvider.System);

    protected override void Connect(HostApplicationBuilder builder) => builder.Services.UseInMemoryRedis(_redis);

    protected override Task AppendAsync(string key, string field, string value)
    {
        _redis.AppendPlainEntry(key, new Dictionary<string, string> { [field] = value });
        return Task.CompletedTask;
    }
}

public sealed class RedisCompensationTests(RedisFixture redis) : CompensationCases, IClassFixture<RedisFixture>
{
    public override async ValueTask InitializeAsync() => await redis.FlushAsync();

    [Fact]
    public async Task Edited_dead_letter_needs_the_confirmation_too()
    {
        var letter = await GiveUpAsync();
        OnEvent = (credited, context, token) => context.CommitAsync(tx => CreditAsync(tx, credited.AccountId), token);
        var letters = (RedisDeadLetters)Letters;
        var changes = new Dictionary<string, string?> { ["accountId"] = "bob" };

        await Assert.ThrowsAsync<InvalidOperationException>(() => letters.RequeueAsync(Stream, letter.Id, changes, default));
        await letters.RequeueAsync(Stream, letter.Id, changes, evenIfCompensated: true, default);

        await UntilFinishedAsync(deadLetters: 0);
        Assert.Equal(1, await BalanceAsync("bob"));
    }

    protected override void Connect(HostApplicationBuilder builder)
        => builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;

    protected override async Task AppendAsync(string key, string field, string value)
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.Database.StreamAddAsync(key, field, value);
    }
}
