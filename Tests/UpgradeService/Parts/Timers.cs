namespace AspireRedis.UpgradeService.Parts;

[RedisName("reminder")]
internal sealed record Reminder(string Name);

/// <summary>Timers that are overdue, due soon or far away. The check cancels one by its key, and replaces another.</summary>
internal sealed class Timers : Part
{
    private static readonly TimeSpan s_far = TimeSpan.FromDays(30);
    private static readonly string[] s_farNames = ["kept", "cancelled", "stale", "cancelled-before"];

    private static string[] Fired => ["fired", "soon", "overdue", .. Numbers(1, Run).Select(run => $"replacement-{run}")];

    public override RedisAccessRules Allow(RedisAccessRules rules) => rules.Handles("reminders", "events:reminder");

    public override void Declare(RedisCoordinationBuilder redis, bool works)
    {
        if (works)
        {
            redis.AddHandler<Reminder, Remind>("reminders");
        }
    }

    public override async Task BeginAsync()
    {
        Notes.AddTime("timer is due", Soon);
        await Store.WriteAsync(tx =>
        {
            tx.Schedule(new Reminder("fired"), TimeSpan.FromSeconds(0.5));
            tx.Schedule(new Reminder("soon"), Soon);
            Array.ForEach(s_farNames, name => tx.Schedule(new Reminder(name), s_far, key: name));
        });
        await Store.WriteAsync(tx => tx.CancelScheduled<Reminder>("cancelled-before"));
        await EventuallyAsync("the first timer", "zoë", () => TrailOfAsync("timer-fired"));
    }

    public override Task AddWhileDownAsync()
        => Store.WriteAsync(tx => tx.Schedule(new Reminder("overdue"), DateTimeOffset.UtcNow.AddSeconds(0.2), key: "overdue"));

    public override async Task FinishAsync()
    {
        await Store.WriteAsync(tx =>
        {
            tx.CancelScheduled<Reminder>("cancelled");
            tx.Schedule(new Reminder($"replacement-{Run}"), TimeSpan.FromSeconds(1), key: Run == 1 ? "stale" : $"stale-{Run - 1}");
            tx.Schedule(new Reminder("stale"), s_far, key: $"stale-{Run}");
        });
        foreach (var name in Fired)
        {
            await EventuallyAsync($"the timer '{name}' has fired", true, async () => await TrailOfAsync($"timer-{name}") != "");
        }
    }

    public override async Task VerifyAsync()
    {
        foreach (var name in Fired)
        {
            Expect($"the effects of the timer '{name}'", "zoë", await TrailOfAsync($"timer-{name}"));
        }

        foreach (var name in s_farNames)
        {
            Expect($"the effects of the timer '{name}'", "", await TrailOfAsync($"timer-{name}"));
        }

        Expect("the timers that are left", 2, await Get<IConsumerGroups>().CountScheduledAsync("events:reminder"));
        ExpectNotEarly("timer");
    }

    private sealed class Remind : IEventHandler<Reminder>
    {
        public Task HandleAsync(Reminder message, EventContext context, CancellationToken cancellationToken)
        {
            if (message.Name == "soon")
            {
                Notes.AddTime("timer came");
            }

            return context.CommitAsync(tx => tx.AddWordAsync($"timer-{message.Name}", context.Headers["user"]), cancellationToken);
        }
    }
}
