using AspireRedis.Coordination;
using static AspireRedis.Benchmarks.Growth.Workload;

namespace AspireRedis.Benchmarks.Growth.Workloads;

/// <summary>Events, timers and dead letters.</summary>
internal static class EventWorkloads
{
    private const string EventsPage = $"events?stream={Note.Stream}";

    public static Workload[] All { get; } =
    [
        .. Linear("events.handle", 260, "events", scene => HandleAsync(scene, _ => { }), Library),
        .. Linear("events.one-key", 70, "events", scene => HandleAsync(scene, note => note.OrderingKey = _ => "one"), Library),
        .. Linear("events.many-keys", 180, "keys", scene => HandleAsync(scene, note => note.OrderingKey = KeyOf), Library),
        .. Linear("events.tenants", 180, "tenants", scene => HandleAsync(scene, note => note.FairnessKey = KeyOf), Library),
        .. Linear("events.batches", 260, "events", HandleBatchesAsync, Library),
        .. Linear("events.groups", 4, "groups", HandleInGroupsAsync, Library),
        .. Constant("events.next", 420, "handled events", HandleNextAsync, Library),
        .. Constant("events.describe", 420, "events", DescribeBacklogAsync, Library),
        .. Constant("events.list", 420, "events", ListBacklogAsync, Via.Page),
        .. Linear("events.erase", 260, "events", EraseAsync, Library),
        .. Linear("timers.fire", 220, "timers", FireAsync, Library),
        .. Constant("timers.replace", 420, "timers", ReplaceTimerAsync, Library),
        .. Constant("timers.list", 420, "timers", ListTimersAsync, Via.Page),
        .. Constant("dead-letters.list", 130, "dead letters", ListDeadLettersAsync, Via.Redis, Via.Memory, Via.Page),
        .. Linear("dead-letters.requeue", 70, "dead letters", RequeueAsync, Via.Redis, Via.Memory, Via.Page),
    ];

    /// <summary>Adds timers that do not fire during the workload.</summary>
    public static Task AddTimersAsync(Scene scene) => scene.FillAsync(ScheduleForTomorrow);

    public static async Task AddDeadLettersAsync(Scene scene)
    {
        await scene.FillAsync((tx, number) => tx.Publish(new Note(number, Fails: true)));
        await UntilDeadAsync(scene);
    }

    /// <summary>Pauses the group, and adds events that wait for it.</summary>
    public static async Task AddBacklogAsync(Scene scene)
    {
        await scene.UntilAsync(() => scene.Get<IConsumerGroups>().PauseAsync(Note.Stream, Note.Group));
        await PublishAsync(scene);
    }

    private static string KeyOf(Note note) => $"key-{note.Number}";

    private static void ScheduleForTomorrow(IRedisTransaction tx, int number)
        => tx.Schedule(new Note(number), TimeSpan.FromDays(1), key: $"timer-{number}");

    private static Task PublishAsync(Scene scene) => scene.FillAsync((tx, number) => tx.Publish(new Note(number)));

    private static Task<ConsumerGroupStatus?> DescribeAsync(Scene scene)
        => scene.Get<IConsumerGroups>().DescribeAsync(Note.Stream, Note.Group);

    private static Task UntilDeadAsync(Scene scene) => scene.UntilAsync(async () =>
    {
        var group = await DescribeAsync(scene);
        return group?.DeadLetters == scene.Size;
    });

    private static Task MeasureDrainAsync(Scene scene)
        => scene.Meter.RepeatAsync(() => scene.UntilHandledAsync(scene.Size, () => PublishAsync(scene)));

    private static async Task HandleAsync(Scene scene, Action<EventOptions<Note>> configure)
    {
        await scene.StartAsync(redis => NoteHandler.AddTo(redis.ConfigureEvent(configure)));
        await MeasureDrainAsync(scene);
    }

    private static async Task HandleBatchesAsync(Scene scene)
    {
        await scene.StartAsync(redis => redis.AddBatchHandler<Note, NoteHandler>(Note.Group));
        await MeasureDrainAsync(scene);
    }

    private static async Task HandleInGroupsAsync(Scene scene)
    {
        const int Events = 20;
        await scene.StartAsync(redis =>
        {
            for (var group = 0; group < scene.Size; group++)
            {
                redis.AddHandler<Note, NoteHandler>($"group-{group}");
            }
        });
        var publisher = scene.Get<IEventPublisher>();
        await scene.Meter.RepeatAsync(() => scene.UntilHandledAsync(Events * scene.Size, PublishEachAsync));

        Task PublishEachAsync() => Scene.EachAsync(Events, number => publisher.PublishAsync(new Note(number)));
    }

    private static async Task HandleNextAsync(Scene scene)
    {
        await scene.StartAsync(NoteHandler.AddTo);
        await scene.UntilHandledAsync(scene.Size, () => PublishAsync(scene));
        var publisher = scene.Get<IEventPublisher>();
        await scene.Meter.RepeatAsync(() => scene.UntilHandledAsync(1, () => publisher.PublishAsync(new Note(0))));
    }

    private static async Task DescribeBacklogAsync(Scene scene)
    {
        await scene.StartAsync(NoteHandler.AddTo);
        await AddBacklogAsync(scene);
        await scene.Meter.RepeatAsync(async () => Scene.Check(await DescribeAsync(scene) is { Lag: > 0 }));
    }

    private static async Task ListBacklogAsync(Scene scene)
    {
        await scene.StartAsync(NoteHandler.AddTo);
        await AddBacklogAsync(scene);
        await scene.MeasurePageAsync($"{EventsPage}&group={Note.Group}&state=waiting");
    }

    private static async Task EraseAsync(Scene scene)
    {
        await scene.StartAsync(NoteHandler.AddTo);
        await PublishAsync(scene);
        await scene.UntilAsync(async () => await DescribeAsync(scene) is { Lag: 0, Pending: 0 });
        await scene.Meter.OnceAsync(async () =>
        {
            var erased = await scene.Get<IConsumerGroups>().EraseAsync<Note>(note => note.Number % 2 == 0);
            Scene.Check(erased.Count == scene.Size / 2);
        });
    }

    private static async Task FireAsync(Scene scene)
    {
        await scene.StartAsync(NoteHandler.AddTo);
        await scene.Meter.RepeatAsync(() => scene.UntilHandledAsync(scene.Size, ScheduleAsync));

        // In memory, each timer has a time of its own, and the clock stops at each of them.
        async Task ScheduleAsync()
        {
            var step = scene.Memory is null ? TimeSpan.Zero : TimeSpan.FromMilliseconds(1);
            await scene.FillAsync((tx, number) => tx.Schedule(new Note(number), step * number, key: $"timer-{number}"));
            await (scene.Memory?.AdvanceAsync(step * scene.Size) ?? Task.CompletedTask);
        }
    }

    private static async Task ReplaceTimerAsync(Scene scene)
    {
        await scene.StartAsync(NoteHandler.AddTo);
        await AddTimersAsync(scene);
        await scene.Meter.RepeatAsync(() => scene.Store.WriteAsync(tx => ScheduleForTomorrow(tx, scene.Size / 2)));
    }

    private static async Task ListTimersAsync(Scene scene)
    {
        await scene.StartAsync(NoteHandler.AddTo);
        await AddTimersAsync(scene);
        await scene.MeasurePageAsync($"{EventsPage}&state=scheduled");
    }

    private static async Task ListDeadLettersAsync(Scene scene)
    {
        await scene.StartAsync(NoteHandler.AddTo);
        await AddDeadLettersAsync(scene);
        if (scene.Via == Via.Page)
        {
            await scene.MeasurePageAsync($"{EventsPage}&state=dead");
            return;
        }

        await scene.Meter.RepeatAsync(async () =>
        {
            var page = await scene.Get<IDeadLetters>().ListAsync(Note.Stream, count: 20);
            Scene.Check(page.Items.Count == 20);
        });
    }

    // Each event fails again, so the work can be repeated.
    private static async Task RequeueAsync(Scene scene)
    {
        await scene.StartAsync(NoteHandler.AddTo);
        await AddDeadLettersAsync(scene);
        await scene.Meter.RepeatAsync(async () =>
        {
            await scene.UntilHandledAsync(scene.Size, RequeueAllAsync);
            await UntilDeadAsync(scene);
        });

        async Task RequeueAllAsync()
        {
            string? cursor = null;
            do
            {
                cursor = await RequeueBatchAsync(cursor);
            }
            while (cursor is not null);
        }

        async Task<string?> RequeueBatchAsync(string? cursor)
        {
            if (scene.Via == Via.Page)
            {
                var response = await scene.CallPageAsync("dead-letters/requeue-all", new { Note.Stream, cursor });
                return response.GetProperty("next").GetString();
            }

            var batch = await scene.Get<IDeadLetters>().RequeueAllAsync(Note.Stream, cursor: cursor);
            return batch.Next;
        }
    }
}
