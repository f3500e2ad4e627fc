using AspireRedis.Harness;
using AspireRedis.Testing;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Queue.Operating;

/// <summary>Tests which dead letters the restart of a group deletes.</summary>
public abstract class RestartLetterCases : TestHosts
{
    private IConsumerGroups Groups => Get<IConsumerGroups>();

    private IDeadLetters Letters => Get<IDeadLetters>();

    [Fact]
    public async Task Requeue_after_a_restart_finds_no_dead_letter_of_the_group()
    {
        await FailAsync("ann");
        OnEvent = (_, context, _) => CreditAsync(context);

        await Groups.RestartAsync(Stream, "bank", StartPosition.Beginning);

        Assert.Equal(0, (await Letters.RequeueAllAsync(Stream, new() { Groups = ["bank"] })).Count);
        await Eventually.HoldsAsync(async () => Assert.Equal(1, await BalanceAsync()), "the event is handled");
        Assert.Equal(["ann"], await AccountsOfLettersAsync("audit"));
    }

    [Fact]
    public async Task Restart_keeps_the_dead_letters_of_events_that_it_does_not_deliver()
    {
        await FailAsync("before");
        var earlier = (await Letters.ListAsync(Stream)).Items[0];
        var from = StreamFields.AppendedAt(earlier.EntryId).AddMilliseconds(1);
        var storage = ((RedisStore)Store).Storage;
        await Eventually.TrueAsync(async () => await storage.ReadTimeAsync(Stream, default) > from, "later events have later ids");
        await PublishAndWaitAsync(["first", "erased", "last"], lettersOfEachGroup: 4);
        Assert.Equal(1, (await Groups.EraseAsync<Credited>(credited => credited.AccountId == "erased")).Count);
        await Groups.PauseAsync(Stream, "bank");

        await Groups.RestartAsync(Stream, "bank", StartPosition.End);
        Assert.Equal(["before", "erased", "first", "last"], await AccountsOfLettersAsync("bank"));

        await Groups.RestartAsync(Stream, "bank", StartPosition.At(from));
        Assert.Equal(["before", "erased"], await AccountsOfLettersAsync("bank"));
    }

    [Fact]
    public async Task Events_that_fail_again_after_a_restart_have_one_dead_letter_each()
    {
        // Redis needs more than one script for these, so new dead letters arrive while it deletes the old ones.
        string[] accounts = [.. Enumerable.Range(1000, 300).Select(number => $"{number}")];
        await FailAsync(accounts);

        await Groups.RestartAsync(Stream, "bank", StartPosition.Beginning);

        await Eventually.TrueAsync(
            async () => await Groups.DescribeAsync(Stream, "bank") is { Lag: 0, Pending: 0 }, "the group has caught up");
        Assert.Equal(3 * accounts.Length, Deliveries.Count);
        Assert.Equal(accounts, await AccountsOfLettersAsync("bank"));
    }

    private async Task FailAsync(params string[] accounts)
    {
        OnEvent = (_, _, _) => throw new PermanentFailureException("a bug");
        await StartAsync(redis => redis.AddHandler<Credited, Handler>("bank").AddHandler<Credited, Handler>("audit"));
        await PublishAndWaitAsync(accounts, accounts.Length);
    }

    private async Task PublishAndWaitAsync(string[] accounts, int lettersOfEachGroup)
    {
        await Store.WriteAsync(tx => Array.ForEach(accounts, account => tx.Publish(new Credited(account))));
        await Eventually.TrueAsync(
            async () => (await Letters.CountAsync(Stream)).Count == 2 * lettersOfEachGroup, "both groups have dead letters");
    }

    private async Task<string[]> AccountsOfLettersAsync(string group)
    {
        var letters = await Letters.ListAsync(Stream, new() { Groups = [group] }, count: IDeadLetters.MaxPage);
        return [.. letters.Items.Select(letter => letter.Fields["accountId"]).Order(StringComparer.Ordinal)];
    }
}

public sealed class MemoryRestartLetterTests : RestartLetterCases
{
    private readonly InMemoryRedis _redis = new(TimeProvider.System);

    protected override void Connect(HostApplicationBuilder builder) => builder.Services.UseInMemoryRedis(_redis);
}

public sealed class RedisRestartLetterTests(RedisFixture redis) : RestartLetterCases, IClassFixture<RedisFixture>
{
    public override async ValueTask InitializeAsync() => await redis.FlushAsync();

    protected override void Connect(HostApplicationBuilder builder)
        => builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;
}
