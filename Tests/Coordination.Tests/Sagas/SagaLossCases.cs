using AspireRedis.Coordination.Tests.Support.Sagas;
using AspireRedis.Harness;
using static AspireRedis.Coordination.SagaStatus;

namespace AspireRedis.Coordination.Tests.Sagas;

/// <summary>Tests that a saga loses no record, start or signal of the application.</summary>
public abstract class SagaLossCases : SagaHosts
{
    [Fact]
    public async Task Saga_deletes_only_a_state_that_it_has_created()
    {
        await DeployAsync("flight", more: trip => trip.RetentionPeriod(TimeSpan.FromSeconds(1)));
        await WriteAsync(tx => tx.Set("acme/stored", new Trip("booked")));

        await WriteAsync(tx => tx.Start("acme/stored", new Trip("booked")));
        await WriteAsync(tx =>
        {
            tx.Start("acme/together", new Trip());
            tx.Set("acme/together", new Trip());
        });
        await BeginAsync("acme/created");

        await Eventually.TrueAsync(() => Calls.Count == 3, "the steps have run");
        foreach (var id in (string[])["acme/stored", "acme/together", "acme/created"])
        {
            await Eventually.TrueAsync(async () => await Trips.GetAsync<Trip>(id) is null, "the saga is deleted");
        }

        Assert.Equal(new Trip("booked flight"), await Store.GetAsync<Trip>("acme/stored"));
        Assert.Equal(new Trip("flight"), await Store.GetAsync<Trip>("acme/together"));
        Assert.Null(await Store.GetAsync<Trip>("acme/created"));
    }

    [Fact]
    public async Task Start_of_a_failed_saga_refuses_the_records_that_change_with_it()
    {
        Returns("flight", _ => Next.Fail("Sold out."));
        await DeployAsync("flight");
        await WriteAsync(tx => StartWithBalance(tx, 1));
        await UntilAsync(Undone);

        var refusal = await Assert.ThrowsAsync<InvalidOperationException>(() => WriteAsync(tx => StartWithBalance(tx, 2)));

        Assert.Matches("'acme/1' has failed or was cancelled.*new id", refusal.Message);
        Assert.Equal(1, await BalanceAsync(Id));

        await BeginAsync();
        await Store.WriteAsync(tx => StartWithBalance(tx, 3), new() { IsRepeatable = true });
        Assert.False(await Store.TransactAsync(tx => tx.TryStartAsync(Id, new Trip())));
        Assert.Equal((3, "flight, undo flight"), (await BalanceAsync(Id), CallNames));
    }

    [Fact]
    public async Task Start_is_refused_as_soon_as_a_cancellation_is_committed()
    {
        await DeployAsync("");
        await WriteAsync(tx => StartWithBalance(tx, 1));
        await WriteAsync(tx => StartWithBalance(tx, 2));

        await CancelAsync();

        await Assert.ThrowsAsync<InvalidOperationException>(() => WriteAsync(tx => StartWithBalance(tx, 3)));
        Assert.Equal(2, await BalanceAsync(Id));
    }

    [Fact]
    public async Task Late_signal_with_an_id_becomes_one_dead_letter_of_an_undone_saga()
    {
        await DeployAsync("wait wait2");
        await BeginAsync();
        await ApproveAsync("consumed", signalId: "1");
        await UntilAsync(trip => trip is { Step: "wait2", Status: Waiting });
        await CancelAsync();
        await UntilAsync(Undone);

        await ApproveAsync("consumed", signalId: "1");
        await ApproveAsync("without an id");
        await ApproveAsync("late", signalId: "2");
        await ApproveAsync("late", signalId: "2");
        await ApproveAsync("last", signalId: "3");
        await AssertDeadLettersAsync("late", "last");

        Assert.Equal(2, (await Get<IDeadLetters>().RequeueAllAsync($"saga:{Name}")).Count);
        await AssertDeadLettersAsync("late", "last");
    }

    [Fact]
    public async Task Signal_with_an_id_that_arrives_before_the_undo_becomes_a_dead_letter_too()
    {
        Returns("flight", _ => Next.Fail("Sold out."));
        await DeployAsync("flight wait");

        await ApproveAsync("without an id");
        await ApproveAsync("early", signalId: "1");
        await WriteAsync(tx => tx.SendStart(Id, new Trip()));
        await AssertDeadLettersAsync("early");

        await ApproveAsync("early", signalId: "1");
        await ApproveAsync("last", signalId: "2");
        await AssertDeadLettersAsync("early", "last");
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Undone_saga_loses_no_signal_with_an_id_among_many_others(bool hasOnEnd)
    {
        Returns("flight", _ => Next.Fail("Sold out."));
        await DeployAsync("flight wait", more: hasOnEnd ? trip => trip.OnEnd((tx, _) => CreditAsync(tx, Id)) : null);
        string[] senders = ["first", "middle", "last"];
        foreach (var sender in senders)
        {
            await ApproveAsync(sender, signalId: sender);
            await WriteAsync(ApproveOften);
        }

        await WriteAsync(tx => tx.SendStart(Id, new Trip()));

        await UntilAsync(Undone);
        await AssertDeadLettersAsync(senders);
        Assert.Equal("flight, undo flight", CallNames);
        Assert.Equal(hasOnEnd ? 1L : null, await BalanceAsync(Id));

        static void ApproveOften(IRedisTransaction tx)
        {
            for (var i = 0; i < 550; i++)
            {
                tx.Signal<Trip>(Id, new Approved("without an id"));
            }
        }
    }

    [Fact]
    public async Task Changed_object_of_a_record_counts_as_stored_if_it_starts_a_saga()
    {
        await StartAsync(redis => redis.AddSaga<Cart>(cart => cart.Name(Name)));
        await Store.WriteAsync(tx => tx.Set("template", new Cart()));

        await Store.TransactAsync(async tx =>
        {
            var cart = await tx.GetAsync<Cart>("template");
            cart!.Items = 2;
            tx.Start("ann", cart);
        });

        Assert.Equal(2, (await Store.GetAsync<Cart>("ann"))!.Items);
    }

    private static void StartWithBalance(IRedisTransaction tx, long balance)
    {
        tx.Set(Id, new Account(balance));
        tx.Start(Id, new Trip());
    }

    private Task AssertDeadLettersAsync(params string[] senders) => Eventually.HoldsAsync(
        async () =>
        {
            var letters = (await Get<IDeadLetters>().ListAsync($"saga:{Name}")).Items;
            Assert.Equal(senders.Length, letters.Count);
            Assert.All(senders, by => Assert.Single(letters, letter => letter.Fields.Values.Any(field => field.Contains($"\"{by}\""))));
            Assert.All(letters, letter => Assert.Contains("'acme/1' was undone", letter.Reason));
        },
        "the signals are dead letters");

    public sealed class Cart
    {
        public int Items { get; set; }
    }
}
