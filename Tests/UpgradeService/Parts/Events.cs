using System.Globalization;

namespace AspireRedis.UpgradeService.Parts;

[RedisName("paid")]
internal sealed record Paid(string Id, decimal Amount);

[RedisName("moved")]
internal sealed record Moved(string Parcel, int Number);

[RedisName("webhook")]
internal sealed record Webhook(string Tenant, int Number);

[RedisName("credited")]
internal sealed record Credited(string Tenant);

[RedisName("credit")]
internal sealed record Credit(int Count);

[RedisName("viewed")]
internal sealed record Viewed(int Number);

/// <summary>
/// Events that are handled, pending, waiting for a retry, dead or unread. They are plain, ordered, of tenants, in partitions and in
/// batches. The name of a payment, a parcel or a tenant says what happens to it in the first life.
/// </summary>
internal sealed class Events : Part
{
    private const string Payments = "events:paid";
    private const string Webhooks = "events:webhook";
    private const string Views = "events:viewed";

    private static readonly string[] s_early = ["done", "done-2", "hangs", "hangs-2", "commits-and-hangs", "fails", "later", "dead", "dead-2"];
    private static readonly string[] s_unread = ["unread", "unread-2", "unread-3"];
    private static readonly string[] s_parcels = ["done", "hangs", "fails"];
    private static readonly string[] s_tenants = ["done", "hangs", "later", "paused"];

    private static IConsumerGroups Groups => Get<IConsumerGroups>();

    private static string[] AllPayments => [.. s_early, .. s_unread, .. Numbers(1, Run).Select(run => $"check-{run}")];

    public override RedisAccessRules Allow(RedisAccessRules rules) => rules
        .Records("credit")
        .Handles("ledger", Payments)
        .Handles("tracking", "events:moved")
        .Handles("webhooks", Webhooks)
        .Handles("credits", "events:credited")
        .Handles("statistics", Views);

    public override void Declare(RedisCoordinationBuilder redis, bool works)
    {
        redis.ConfigureEvent<Moved>(options => options.OrderingKey = moved => moved.Parcel);
        redis.ConfigureEvent<Webhook>(options =>
        {
            options.FairnessKey = webhook => webhook.Tenant;
            options.OrderingKey = webhook => webhook.Tenant;
        });
        redis.Partition(Records.Tenants).Record<Credit>().Event<Credited>(credited => credited.Tenant);
        if (!works)
        {
            return;
        }

        redis.AddHandler<Paid, Ledger>("ledger", group => group.RetryDelay = TimeSpan.FromSeconds(30))
            .AddHandler<Moved, Tracking>("tracking", group => group.RetryDelay = TimeSpan.FromSeconds(30))
            .AddHandler<Webhook, Calls>("webhooks")
            .AddHandler<Credited, Credits>("credits", group => group.CommitIn<Credited>(Records.Tenants, credited => credited.Tenant))
            .AddBatchHandler<Viewed, Statistics>("statistics");
    }

    public override async Task BeginAsync()
    {
        await PayAsync(s_early);
        await PublishAsync(0, 2);
        await EventuallyAsync("the first webhooks", "0 1 2", () => TrailOfAsync("webhook-paused"));
        await EventuallyAsync("the first views", "0 1 2", DescribeViewsAsync);
        Expect("the pause of a tenant", true, await Groups.PauseKeyAsync(Webhooks, "webhooks", "paused"));
        Expect("the pause of a group", true, await Groups.PauseAsync(Views, "statistics"));
        await PublishAsync(3, 9);
        await UntilNotedAsync("hangs", "hangs", "hangs-2", "commits-and-hangs", "parcel", "tenant");
        await UntilNotedAsync("fails", "fails", "later", "parcel", "tenant");
        await EventuallyAsync("the dead letters", 2, async () => (await Get<IDeadLetters>().ListAsync(Payments)).Items.Count);
        await EventuallyAsync("the moves of a parcel", Numbers(0, 9).Joined(), () => TrailOfAsync("parcel-done"));
        await EventuallyAsync("the webhooks of a tenant", Numbers(0, 9).Joined(), () => TrailOfAsync("webhook-done"));

        // The exchange that hands out this event also stores the earlier failures of the group.
        await Get<IEventPublisher>().PublishAsync(new Webhook("last", 0));
        await EventuallyAsync("the last webhook", "0", () => TrailOfAsync("webhook-last"));
    }

    public override async Task AddWhileDownAsync()
    {
        await PayAsync([.. s_unread, "done"]);
        await PublishAsync(10, 14);
        Notes.Add("dead letters", await DescribeDeadLettersAsync());
    }

    public override async Task FinishAsync()
    {
        if (Run == 1)
        {
            await ResumeAllAsync();
        }

        foreach (var id in s_early.Concat(s_unread))
        {
            await EventuallyAsync($"the payment '{id}' has an effect", true, async () => await TrailOfAsync($"paid-{id}") != "");
        }

        // The marks of handled events must stop these duplicates.
        await PayAsync(AllPayments);
        await Get<IEventPublisher>().PublishAsync(new Viewed(0), new PublishOptions { EventId = "view-0" });
    }

    public override async Task VerifyAsync()
    {
        var all = Numbers(0, 14).Joined();
        foreach (var id in AllPayments)
        {
            Expect($"the effects of the payment '{id}'", $"19.90/zoë/web/{id}", await TrailOfAsync($"paid-{id}"));
        }

        foreach (var parcel in s_parcels)
        {
            Expect($"the moves of the parcel '{parcel}'", all, await TrailOfAsync($"parcel-{parcel}"));
        }

        foreach (var tenant in s_tenants)
        {
            Expect($"the webhooks of '{tenant}'", all, await TrailOfAsync($"webhook-{tenant}"));
            Expect($"the credit of '{tenant}'", new Credit(15), await Store.GetAsync<Credit>(tenant));
        }

        Expect("the views", all, await DescribeViewsAsync());
        Expect("the deliveries of a pending payment are counted on", true, Notes.LastNumberOf("delivery hangs") > 1);
        Expect("the deliveries of a failed payment are counted on", true, Notes.LastNumberOf("delivery fails") > 1);
        ExpectNotEarly("retry");
    }

    private static async Task ResumeAllAsync()
    {
        await EventuallyAsync("the webhooks that nothing holds up", Numbers(0, 14).Joined(), () => TrailOfAsync("webhook-done"));
        var backlogs = await Groups.ListBacklogsAsync(Webhooks, "webhooks");
        Expect("the paused tenant's backlog", 12, backlogs.FirstOrDefault(key => key is { Key: "paused", IsPaused: true })?.Count);
        foreach (var tenant in new[] { "later", "paused" })
        {
            Expect($"the webhooks of '{tenant}' before it is resumed", "0 1 2", await TrailOfAsync($"webhook-{tenant}"));
            await Groups.ResumeKeyAsync(Webhooks, "webhooks", tenant);
        }

        var statistics = await Groups.DescribeAsync(Views, "statistics");
        Expect("the group is still paused", true, statistics?.IsPaused);
        Expect("the views before the group is resumed", "0 1 2", await DescribeViewsAsync());
        await Groups.ResumeAsync(Views, "statistics");

        Expect("the dead letters", Notes.Of("dead letters")[0], await DescribeDeadLettersAsync());
        var requeued = await Get<IDeadLetters>().RequeueAllAsync(Payments);
        Expect("the requeued dead letters", 2, requeued.Count);
    }

    private static async Task PayAsync(string[] ids)
    {
        foreach (var id in ids)
        {
            var options = new PublishOptions { EventId = id, Headers = new Dictionary<string, string> { ["source"] = "web" } };
            await Get<IEventPublisher>().PublishAsync(new Paid(id, 19.90m), options);
        }
    }

    private static async Task PublishAsync(int first, int last)
    {
        foreach (var number in Numbers(first, last))
        {
            await Store.WriteAsync(tx =>
            {
                Array.ForEach(s_parcels, parcel => tx.Publish(new Moved(parcel, number)));
                Array.ForEach(s_tenants, tenant => tx.Publish(new Webhook(tenant, number)));
                tx.Publish(new Viewed(number), eventId: $"view-{number}");
            });
            foreach (var tenant in s_tenants)
            {
                await Store.WriteAsync(tx => tx.Publish(new Credited(tenant)));
            }
        }
    }

    private static async Task<string> DescribeViewsAsync()
    {
        var views = await WordsOfAsync("views");
        return views.Select(view => int.Parse(view, CultureInfo.InvariantCulture)).Order().Joined();
    }

    private static async Task<string> DescribeDeadLettersAsync()
    {
        var letters = await Get<IDeadLetters>().ListAsync(Payments);
        return letters.Items.Select(Describe).Joined();

        static string Describe(DeadLetter letter)
        {
            var fields = letter.Fields.OrderBy(field => field.Key, StringComparer.Ordinal);
            return Json(new { letter.Id, letter.Group, letter.EntryId, letter.Reason, letter.Deliveries, letter.At, fields });
        }
    }

    private sealed class Ledger : IEventHandler<Paid>
    {
        public async Task HandleAsync(Paid message, EventContext context, CancellationToken cancellationToken)
        {
            var id = message.Id;
            if (await TrailOfAsync($"paid-{id}") == "")
            {
                Notes.Add($"delivery {id}", context.DeliveryCount);
            }

            await MisbehaveAsync(id);
            var effect = $"{message.Amount}/{context.Headers["user"]}/{context.Headers["source"]}/{context.EventId}";
            await context.CommitAsync(tx => tx.AddWordAsync($"paid-{id}", effect), cancellationToken);
            if (id == "commits-and-hangs")
            {
                await HangAsync(id);
            }
        }

        private static async Task MisbehaveAsync(string id)
        {
            switch (id)
            {
                case "hangs" or "hangs-2":
                    await HangAsync(id);
                    break;
                case "fails":
                    Fail(id);
                    break;
                case "dead" or "dead-2":
                    Fail(id, new PermanentFailureException("The card is unknown."));
                    break;
                case "later" when IsFirstLife:
                    Notes.AddTime("retry is due", Soon);
                    Fail(id, new RetryLaterException(Soon));
                    break;
                case "later" when Notes.Of("retry came") is []:
                    Notes.AddTime("retry came");
                    break;
            }
        }
    }

    private sealed class Tracking : IEventHandler<Moved>
    {
        public async Task HandleAsync(Moved message, EventContext context, CancellationToken cancellationToken)
        {
            if (message is { Parcel: "hangs", Number: 4 })
            {
                await HangAsync("parcel");
            }

            if (message is { Parcel: "fails", Number: 5 })
            {
                Fail("parcel");
            }

            await context.CommitAsync(tx => tx.AddWordAsync($"parcel-{message.Parcel}", message.Number), cancellationToken);
        }
    }

    private sealed class Calls : IEventHandler<Webhook>
    {
        public async Task HandleAsync(Webhook message, EventContext context, CancellationToken cancellationToken)
        {
            if (message is { Tenant: "hangs", Number: 6 })
            {
                await HangAsync("tenant");
            }

            if (message is { Tenant: "later", Number: 3 })
            {
                Fail("tenant", new RetryLaterException(TimeSpan.FromHours(1), RetryScope.FairnessKey));
            }

            await context.CommitAsync(tx => tx.AddWordAsync($"webhook-{context.FairnessKey}", message.Number), cancellationToken);
        }
    }

    private sealed class Credits : ITransactionalHandler<Credited>
    {
        public async Task HandleAsync(Credited message, IRedisTransaction tx, EventContext context)
        {
            var credit = await tx.GetAsync<Credit>(message.Tenant) ?? new Credit(0);
            tx.Set(message.Tenant, new Credit(credit.Count + 1));
        }
    }

    private sealed class Statistics : IBatchHandler<Viewed>
    {
        public Task HandleAsync(EventBatch<Viewed> batch, CancellationToken cancellationToken)
        {
            var numbers = batch.Events.Select(viewed => viewed.Message.Number).Joined();
            return batch.CommitAsync(tx => tx.AddWordAsync("views", numbers), cancellationToken);
        }
    }
}
