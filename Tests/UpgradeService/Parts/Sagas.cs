namespace AspireRedis.UpgradeService.Parts;

[RedisName("order")]
internal sealed record Order(DateTimeOffset Deadline, int Steps = 0);

[RedisName("approved")]
internal sealed record Approved;

[RedisName("subscription")]
internal sealed record Subscription(int Months = 0);

[RedisName("month-begun")]
internal sealed record MonthBegun;

/// <summary>Sagas that wait, sleep, retry, undo, loop or are stuck. The id of an order says what happens to it in the first life.</summary>
internal sealed class Sagas : Part
{
    private const string Completed = "reserve charge ship mail Completed";

    private static readonly string[] s_unapproved = ["waits", "signalled", "times-out", "cancelled"];

    private static readonly Dictionary<string, string> s_effects = new()
    {
        ["done"] = Completed,
        ["waits"] = Completed,
        ["sleeps"] = Completed,
        ["unread"] = Completed,
        ["reserve-hangs"] = Completed,
        ["charge-hangs"] = Completed,
        ["charge-fails"] = Completed,
        ["stuck"] = Completed,
        ["signalled"] = Completed,

        // These two are cancelled while the service is down, but their pivots have begun.
        ["ship-hangs"] = Completed,
        ["ship-fails"] = Completed,
        ["times-out"] = "reserve -reserve Undone",
        ["cancelled"] = "reserve -reserve Undone",
        ["undo-hangs"] = "reserve charge -charge -reserve Undone",
        ["undo-fails"] = "reserve charge -charge -reserve Undone",
    };

    private static ISagas All => Get<ISagas>();

    /// <summary>Gets the effects of all orders that must have ended, including those that earlier checks have started.</summary>
    private static Dictionary<string, string> Effects
        => new(s_effects.Concat(Numbers(1, Run - 1).Select(run => KeyValuePair.Create($"check-{run}", Completed))));

    public override RedisAccessRules Allow(RedisAccessRules rules) => rules.Sagas("order").Sagas("subscription");

    public override void Declare(RedisCoordinationBuilder redis, bool works)
    {
        if (!works)
        {
            redis.AddSaga<Order>().AddSaga<Subscription>();
            return;
        }

        redis.AddSaga<Order>(saga => saga
            .Step<UndoableStep>("reserve", RetryOften)
            .WaitUntil<Approved>("approval", order => order.Deadline)
            .Step<UndoableStep>("charge", RetryOften)
            .Step<OrderStep>("ship", step =>
            {
                RetryOften(step);
                step.IsPivot = true;
            })
            .Step<OrderStep>("mail", RetryOften)
            .OnEnd((tx, ended) => tx.AddWordAsync($"order-{ended.Id}", ended.Status)));
        redis.AddSaga<Subscription>(saga => saga.WaitFor<MonthBegun>("month", TimeSpan.FromDays(40)).Step<BillStep>("bill"));

        static void RetryOften(StepOptions step)
        {
            step.MaxAttempts = 100;
            step.RetryDelay = TimeSpan.FromSeconds(2);
            step.MaxRetryDelay = TimeSpan.FromSeconds(10);
        }
    }

    public override async Task BeginAsync()
    {
        Notes.AddTime("timeout is due", Soon);
        foreach (var id in s_effects.Keys.Except(["unread"]))
        {
            await StartAsync(id, isApproved: !s_unapproved.Contains(id));
        }

        await Store.WriteAsync(tx => tx.Start("ann", new Subscription()));
        await BillAsync(months: 2);
        await UntilNotedAsync("hangs", "reserve-hangs", "charge-hangs", "ship-hangs", "undo-hangs");
        await UntilNotedAsync("fails", "charge-fails", "ship-fails", "undo-fails");
        foreach (var id in new[] { "charge-fails", "ship-fails", "undo-fails" })
        {
            await EventuallyAsync($"'{id}' retries", true, async () => await All.GetAsync<Order>(id) is { Attempt: > 1 });
        }

        await Task.WhenAll(s_unapproved.Select(id => UntilAtAsync(id, "Waiting approval")));
        await UntilAtAsync("sleeps", "Waiting charge");
        await UntilAtAsync("stuck", "Stuck mail");
        await EventuallyAsync("the first order", Completed, () => TrailOfAsync("order-done"));
    }

    public override async Task AddWhileDownAsync()
    {
        await StartAsync("unread", isApproved: true);
        await Store.WriteAsync(tx =>
        {
            tx.Signal<Order>("signalled", new Approved());
            Array.ForEach(["cancelled", "ship-hangs", "ship-fails"], id => tx.Cancel<Order>(id, "The customer has cancelled."));
        });
        Notes.Add("saga done", await DescribeAsync("done"));
        Notes.Add("saga waits", await DescribeAsync("waits"));
    }

    public override async Task FinishAsync()
    {
        Expect("the saga that had ended", Notes.Of("saga done")[0], await DescribeAsync("done"));
        Expect("a second start of that saga", false, await Store.TransactAsync(tx => tx.TryStartAsync("done", new Order(default))));
        if (Run == 1)
        {
            Expect("the saga that waits", Notes.Of("saga waits")[0], await DescribeAsync("waits"));
            var waiting = await All.ListAsync<Order>(SagaStatus.Waiting);
            Expect("that saga is listed", true, waiting.Items.Any(saga => saga.Id == "waits"));
            await All.RepairAllAsync<Order>(SagaRepair.Retry, SagaStatus.Stuck);
        }

        await Store.WriteAsync(tx => tx.Signal<Order>(Run == 1 ? "waits" : $"check-{Run - 1}", new Approved()));
        await StartAsync($"check-{Run}", isApproved: false);

        // This repeats the signals of all earlier months.
        await BillAsync(months: 2 + Run);
        foreach (var id in Effects.Keys)
        {
            await EventuallyAsync($"the order '{id}' has ended", true, async () => await All.GetAsync<Order>(id) is { HasEnded: true });
        }

        await UntilAtAsync($"check-{Run}", "Waiting approval");
    }

    public override async Task VerifyAsync()
    {
        foreach (var (id, effects) in Effects)
        {
            await VerifyOrderAsync(id, effects);
        }

        foreach (var id in new[] { "ship-hangs", "ship-fails" })
        {
            var saga = await All.GetAsync<Order>(id);
            Expect($"the cancellation of '{id}'", CancellationStatus.TooLate, saga?.Cancellation);
        }

        Expect("the attempts of 'charge-fails' are counted on", true, Notes.LastNumberOf("attempt") > 1);
        Expect("the months that were billed", Numbers(1, 2 + Run).Joined(), await TrailOfAsync("subscription"));
        Expect("the months with a key of their own", 2 + Run, Notes.Of("bill").Distinct().Count());

        var completed = await All.ListAsync<Order>(SagaStatus.Completed);
        Expect(
            "the completed orders",
            Effects.Where(order => order.Value == Completed).Select(order => order.Key).Order(StringComparer.Ordinal).Joined(),
            completed.Items.Select(saga => saga.Id).Order(StringComparer.Ordinal).Joined());
        ExpectNotEarly("timeout");
        ExpectNotEarly("sleep");
    }

    private static async Task VerifyOrderAsync(string id, string effects)
    {
        var saga = await All.GetAsync<Order>(id);
        var words = effects.Split(' ');
        Expect($"the effects of the order '{id}'", effects, await TrailOfAsync($"order-{id}"));
        Expect($"the status of the order '{id}'", words[^1], saga?.Status);
        Expect($"the steps in the state of '{id}'", words.Count(word => char.IsLower(word[0])), saga?.State.Steps);

        var calls = Notes.Of($"calls {id}").Distinct().Select(call => call.Split(' ')).ToList();
        var withTwoKeys = calls.CountBy(call => call[0]).Where(step => step.Value > 1);
        Expect($"the steps of '{id}' with a second idempotency key", "", withTwoKeys.Joined());
        Expect($"the users of '{id}'", "zoë", calls.Select(call => call[2]).Distinct().Joined());
    }

    private static Task StartAsync(string id, bool isApproved) => Store.WriteAsync(tx =>
    {
        var deadline = id == "times-out" ? Notes.TimeOf("timeout is due") : DateTimeOffset.UtcNow.AddDays(2);
        tx.Start(id, new Order(deadline));
        if (isApproved)
        {
            tx.Signal<Order>(id, new Approved());
        }
    });

    private static async Task BillAsync(int months)
    {
        foreach (var month in Numbers(1, months))
        {
            await Store.WriteAsync(tx => tx.Signal<Subscription>("ann", new MonthBegun(), signalId: $"month-{month}"));
        }

        await EventuallyAsync("the subscription", $"Waiting {months}", async () =>
        {
            var saga = await All.GetAsync<Subscription>("ann");
            return $"{saga?.Status} {saga?.State.Months}";
        });
    }

    private static Task UntilAtAsync(string id, string place) => EventuallyAsync($"the place of '{id}'", place, async () =>
    {
        var saga = await All.GetAsync<Order>(id);
        return $"{saga?.Status} {saga?.Step}";
    });

    private static async Task<string> DescribeAsync(string id)
    {
        var saga = await All.GetAsync<Order>(id) ?? throw new InvalidOperationException($"The saga '{id}' is missing.");
        var timeline = saga.Timeline.Where(entry => entry.At <= saga.ChangedAt).Select(entry => $"{entry.At:O} {entry.Step}");
        return Json(new { saga.Status, saga.Step, saga.State, saga.DueAt, saga.ChangedAt, saga.AwaitedSignal, timeline });
    }
}
