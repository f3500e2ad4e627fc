namespace AspireRedis.UpgradeService.Parts;

[RedisName("relayed")]
internal sealed record Relayed(string Sender, int Number);

[RedisName("greeting")]
internal sealed record Greeting(string Sender);

[RedisName("tally")]
internal sealed record Tally(int Count);

[RedisName("counted")]
internal sealed record Counted;

[RedisName("tally-row")]
internal sealed record TallyRow(int Count);

[RedisName("handover")]
internal sealed record Handover(string Sender);

/// <summary>
/// Work that an old and a new instance share during a rolling update. Each instance leaves its own events and sagas to the other, so
/// both formats are read in both directions.
/// </summary>
internal sealed class Rollout : Part
{
    public const string SalePrefix = "shared-";

    private const int Rounds = 10;
    private const string Lock = "lock:rollout";

    private static string Other => Notes.Of("started").Single(release => release != Release);

    public static async Task WorkAsync()
    {
        await MeetAsync("started");
        await EventuallyAsync("the other instance receives a message", true, GreetAsync);
        await Store.WriteAsync(tx => tx.Start(Release, new Handover(Release)));
        Notes.Add($"response of {Release}", (await Requests.PostAsync(Release)).Text);
        foreach (var number in Numbers(1, Rounds))
        {
            await Store.TransactAsync(tx => RelayAsync(tx, number), Patience);
            await Sql.SellAsync($"{SalePrefix}{Release}-{number}");
            await HoldLockAsync();
        }

        await MeetAsync("sent");
        await Sql.UntilRelayedAsync();
    }

    public static async Task VerifyWorkAsync()
    {
        Expect("the events of this instance", Numbers(1, Rounds).Select(n => $"{n}@{Other}").Joined(), await TrailOfAsync($"relayed-{Release}"));
        Expect("the tally", new Tally(1 + (2 * Rounds)), await Store.GetAsync<Tally>("all"));
        await EventuallyAsync("the steps of this instance's saga", $"{Other} {Release}", () => TrailOfAsync($"handover-{Release}"));

        var sales = $"{SalePrefix}{Release}-";
        Expect("the invoices of this instance", Numbers(1, Rounds).Select(n => $"{sales}{n}").Joined(), (await Sql.ListInvoicesAsync(sales)).Joined());

        var replay = await Requests.PostAsync(Other);
        Expect("the replay of the other instance's response", new Reply(201, Notes.Of($"response of {Other}")[0], true), replay);

        var tokens = await WordsOfAsync("tokens");
        Expect("the turns under the lock", 2 * Rounds, tokens.Length);
        Expect("the fencing tokens rise", tokens.Order(StringComparer.Ordinal).Distinct().Joined(), tokens.Joined());
        await EventuallyAsync("the row of the tally", new TallyRow(1 + (2 * Rounds)), () => Store.GetAsync<TallyRow>("all"));
        await MeetAsync("verified");
    }

    public override RedisAccessRules Allow(RedisAccessRules rules)
    {
#if !FORMAT_1
        rules = rules.Projects("tally-row", "tally");
#endif
        return rules.Histories("tally").Publishes("events:counted").Handles("relay", "events:relayed").Channels("greeting").Sagas("handover");
    }

    public override void Declare(RedisCoordinationBuilder redis, bool works)
    {
        if (!works)
        {
            return;
        }

        redis.Record<Tally>(record => record.StartsWith<Counted>(_ => new Tally(1)).Fold<Counted>((tally, _) => new Tally(tally.Count + 1)))
            .ConfigureEvent<Relayed>(options => options.OrderingKey = relayed => relayed.Sender)
            .AddHandler<Relayed, Receiver>("relay")
            .AddChannelHandler<Greeting, Receiver>()
            .AddSaga<Handover>(saga => saga.Step<Receiver>("there").Step<Receiver>("back"));
#if !FORMAT_1
        redis.Record<TallyRow>(record => record.Projects<Tally>(new TallyRow(0), tally => tally
            .On<Counted>((row, _) => new TallyRow(row.Count + 1))));
#endif
    }

    /// <summary>Writes each type first in the old release, as a service in production has done.</summary>
    public override async Task BeginAsync()
    {
        await Store.TransactAsync(tx => tx.AppendAsync<Tally>("all", new Counted()), Patience);
        await Store.WriteAsync(tx => tx.Set("first", new Handover("nobody")));
    }

    private static async Task MeetAsync(string place)
    {
        Notes.Add(place, Release);
        await EventuallyAsync($"the instances that have {place}", 2, () => Task.FromResult(Notes.Of(place).Count));
    }

    private static async Task<bool> GreetAsync()
    {
#if FORMAT_1
        await Get<IChannels>().SendAsync(new Greeting(Release));
#else
        await Get<IChannels>().BroadcastAsync(new Greeting(Release));
#endif
        return Notes.Of($"greeted by {Release}").Contains(Other);
    }

    private static Task<long> RelayAsync(IRedisTransaction tx, int number)
    {
        tx.Publish(new Relayed(Release, number));
        return tx.AppendAsync<Tally>("all", new Counted());
    }

    /// <summary>Reads and writes in two calls, so only the lock prevents a lost update.</summary>
    private static async Task HoldLockAsync()
    {
        await using var lease = await Get<ILeaseProvider>().AcquireAsync(Lock, new LeaseOptions { WaitTimeout = TimeSpan.FromMinutes(1) });
        var tokens = await TrailOfAsync("tokens");
        await Store.WriteAsync(tx => tx.Set("tokens", new Trail($"{tokens} {lease.FencingToken:D20}")), Patience);
    }

    private sealed class Receiver : IEventHandler<Relayed>, IChannelHandler<Greeting>, IStep<Handover>
    {
        public Task HandleAsync(Relayed message, EventContext context, CancellationToken cancellationToken)
        {
            PassOnIf(message.Sender == Release);
            return context.CommitAsync(tx => tx.AddWordAsync($"relayed-{message.Sender}", $"{message.Number}@{Release}"), cancellationToken);
        }

        public Task HandleAsync(Greeting message, CancellationToken cancellationToken)
        {
            Notes.Add($"greeted by {message.Sender}", Release);
            return Task.CompletedTask;
        }

        public Task<Next<Handover>> RunAsync(Handover state, StepContext context, CancellationToken cancellationToken)
        {
            var isOwn = state.Sender == Release;
            PassOnIf(context.Step == "there" ? isOwn : !isOwn);
            context.OnCommit(tx => tx.AddWordAsync($"handover-{state.Sender}", Release));
            return Task.FromResult<Next<Handover>>(state);
        }

        private static void PassOnIf(bool belongsToOther)
        {
            if (belongsToOther)
            {
                throw new RetryLaterException(TimeSpan.FromMilliseconds(100));
            }
        }
    }
}
