using AspireRedis.Coordination.Tests.Support.Sagas;
using AspireRedis.Harness;
using static AspireRedis.Coordination.SagaStatus;

namespace AspireRedis.Coordination.Tests.Sagas;

/// <summary>Tests that a saga loses no record, start or signal of the application.</summary>
public abstract class SagaLossCases : SagaHosts
{
    private const string TimedOut = "'acme/1' has timed out";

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

        Assert.Matches("'acme/1' already exists.*new id", refusal.Message);
        Assert.Equal(1, await BalanceAsync(Id));

        await BeginAsync();
        await Store.WriteAsync(tx => StartWithBalance(tx, 3), new() { IsRepeatable = true });
        Assert.False(await Store.TransactAsync(tx => tx.TryStartAsync(Id, new Trip())));
        Assert.Equal((3, "flight, undo flight"), (await BalanceAsync(Id), CallNames));
    }

    [Theory]
    [InlineData("flight", Completed)]
    [InlineData("wait", Waiting)]
    public async Task Start_with_an_id_in_use_refuses_the_records_that_change_with_it(string steps, SagaStatus status)
    {
        await DeployAsync(steps);
        await WriteAsync(tx => StartWithBalance(tx, 30));
        await UntilAsync(status);

        await Assert.ThrowsAsync<InvalidOperationException>(() => WriteAsync(tx => StartWithBalance(tx, 100)));

        Assert.Equal(30, await BalanceAsync(Id));
    }

    [Fact]
    public async Task Repeated_event_starts_its_saga_once_without_an_error()
    {
        var stream = $"events:{Name}";
        OnEvent = (_, context, token) => context.CommitAsync(tx => StartWithAccount(tx), token);
        await StartAsync(redis => redis
            .AddSaga<Cart>(cart => cart.Name(Name))
            .ConfigureEvent<Credited>(type => type.Stream = stream)
            .AddHandler<Credited, Handler>("bank", group => group.MaxConcurrency = 1));

        await Events.PublishAsync(new Credited("ann"), new PublishOptions { EventId = "1" });
        await Events.PublishAsync(new Credited("ann"), new PublishOptions { EventId = "1" });

        await Eventually.TrueAsync(
            async () => await Get<IConsumerGroups>().DescribeAsync(stream, "bank") is { Lag: 0, Pending: 0 }, "both events are handled");
        Assert.Empty((await Get<IDeadLetters>().ListAsync(stream)).Items);
        Assert.Equal(1, await BalanceAsync(Name));

        void StartWithAccount(IRedisTransaction tx)
        {
            tx.Set(Name, new Account(Deliveries.Count));
            tx.Start("ann", new Cart());
        }
    }

    [Theory]
    [InlineData(false, Completed)]
    [InlineData(true, Stuck)]
    public async Task Step_may_start_an_id_in_use_if_it_changes_only_its_own_state(bool changesRecord, SagaStatus status)
    {
        Returns("flight", call =>
        {
            call.Context.OnCommit(tx =>
            {
                // The state of the new saga is no changed record either.
                tx.Start("acme/new", new Trip());
                tx.Start(Id, new Trip());
                if (changesRecord)
                {
                    tx.Set(Id, new Account(1));
                }
            });
            return call.Trip;
        });
        await DeployAsync("flight");

        await BeginAsync();

        Assert.Equal(status, (await UntilAsync(trip => trip.Status is Completed or Stuck)).Status);
        Assert.Null(await BalanceAsync(Id));
    }

    [Fact]
    public async Task Sent_start_with_an_id_in_use_becomes_a_dead_letter_unless_it_is_repeatable()
    {
        await DeployAsync("flight");

        await WriteAsync(tx => tx.SendStart(Id, new Trip("first")));
        await Store.WriteAsync(tx => tx.SendStart(Id, new Trip("repeatable")), new() { IsRepeatable = true });
        await WriteAsync(tx => tx.SendStart(Id, new Trip("second")));

        await AssertDeadLettersWithAsync("'acme/1' already exists", "second");
        Assert.Equal("first flight", (await UntilAsync(Completed)).State.Done);
    }

    [Fact]
    public async Task Signal_with_an_id_becomes_a_dead_letter_if_the_saga_has_completed_after_a_timeout()
    {
        await DeployAsync("timeout flight");
        await BeginAsync();
        await UntilAsync(Completed);

        await ApproveAsync("without an id");
        await ApproveAsync("late", signalId: "1");
        await ApproveAsync("late", signalId: "1");
        await ApproveAsync("last", signalId: "2");

        await AssertDeadLettersWithAsync(TimedOut, "late", "last");
    }

    [Theory]
    [InlineData(false, 0)]
    [InlineData(false, 250)]
    [InlineData(true, 250)]
    public async Task Late_signal_that_no_later_wait_takes_becomes_a_dead_letter_at_the_end(bool hasOnEnd, int others)
    {
        await DeployAsync("timeout", more: trip =>
        {
            trip.WaitFor<Audited>("gate", Timeout.InfiniteTimeSpan);
            if (hasOnEnd)
            {
                trip.OnEnd((tx, _) => CreditAsync(tx, Id));
            }
        });
        await BeginAsync();
        await UntilAsync(trip => trip is { Step: "gate", Status: Waiting });
        await ApproveAsync("late", signalId: "1");
        await Task.WhenAll(Enumerable.Range(0, others).Select(_ => ApproveAsync("without an id")));
        await ApproveAsync("later", signalId: "2");

        await WriteAsync(tx =>
        {
            tx.Signal<Trip>(Id, new Audited("open"), signalId: "1");
            tx.Signal<Trip>(Id, new Audited("a second answer"), signalId: "2");
        });

        await UntilAsync(Completed);
        await ApproveAsync("last", signalId: "3");
        await AssertDeadLettersWithAsync(TimedOut, "late", "later", "last");
        Assert.Equal(hasOnEnd ? 1L : null, await BalanceAsync(Id));
    }

    [Fact]
    public async Task Second_answer_is_dropped_if_a_repeated_wait_has_got_one_after_its_timeout()
    {
        var entered = new TaskCompletionSource();
        var released = new TaskCompletionSource();
        On["remind"] = async call =>
        {
            entered.TrySetResult();
            await released.Task.WaitAsync(call.Token);
            return Next.GoTo("review", call.Trip);
        };
        await DeployAsync("", more: trip => trip
            .WaitFor<Approved>("review", TimeSpan.FromMilliseconds(50), (state, _) => Next.Finish(state.After("ann")), state => state)
            .Step<StepWithoutUndo>("remind"));
        await BeginAsync();
        await entered.Task.WaitAsync(Eventually.DefaultBound);

        await ApproveAsync("ann", signalId: "1");
        released.SetResult();
        Assert.EndsWith("remind ann", (await UntilAsync(Completed)).State.Done);
        await ApproveAsync("bob", signalId: "2");

        await Eventually.HoldsAsync(
            async () => Assert.StartsWith("Discarded a signal", (await Trips.GetAsync<Trip>(Id))!.Timeline[^1].Text),
            "the signal is dropped");
        await AssertDeadLettersAsync();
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

    [Theory]
    [InlineData(true, 3)]
    [InlineData(false, 1)]
    public async Task Commit_of_an_undone_saga_moves_at_most_a_megabyte_of_signals(bool areSizesKnown, int batchSize)
    {
        const int Count = 8;
        await DeployAsync("", more: trip => trip
            .WaitFor<Audited>("gate", Timeout.InfiniteTimeSpan)
            .WaitFor<Approved>("scan", Timeout.InfiniteTimeSpan));
        await BeginAsync();
        for (var number = 0; number < Count; number++)
        {
            await ApproveAsync(new string('x', number == 0 ? 300_000 : 1), signalId: $"{number}");
        }

        await Eventually.TrueAsync(async () => (await Trips.GetAsync<Trip>(Id))!.Record.SignalCount == Count, "the saga keeps the signals");
        var moved = 0;
        await Store.TransactAsync(async tx =>
        {
            var transaction = (Transaction)tx;
            var writer = SagaWriter.Of<Trip>(transaction.Store);
            var saga = await writer.Store.ReadAsync(transaction, Id);
            if (!areSizesKnown)
            {
                // An earlier release drops the size when it writes the saga.
                saga.Signals = saga.Signals.ToDictionary(signals => signals.Key, signals => signals.Value with { MaxBytes = 0 });
            }

            writer.Change(transaction, Id, saga, rules => rules.Cancel("No longer needed."));
            moved = Count - saga.SignalCount;
        });

        Assert.Equal(batchSize, moved);
        await UntilAsync(Undone);
        await Eventually.TrueAsync(
            async () => (await Get<IDeadLetters>().ListAsync($"saga:{Name}")).Items.Count == Count, "each signal is a dead letter");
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

    private Task AssertDeadLettersAsync(params string[] senders) => AssertDeadLettersWithAsync("'acme/1' was undone", senders);

    private Task AssertDeadLettersWithAsync(string reason, params string[] senders) => Eventually.HoldsAsync(
        async () =>
        {
            var letters = (await Get<IDeadLetters>().ListAsync($"saga:{Name}")).Items;
            Assert.Equal(senders.Length, letters.Count);
            Assert.All(senders, by => Assert.Single(letters, letter => letter.Fields.Values.Any(field => field.Contains($"\"{by}\""))));
            Assert.All(letters, letter => Assert.Contains(reason, letter.Reason));
        },
        "the signals are dead letters");

    public sealed class Cart
    {
        public int Items { get; set; }
    }
}
