namespace AspireRedis.Testing;

/// <summary>
/// Serves the fairness keys of a group in turns. Use it only under the lock of <see cref="MemoryState"/>.
/// </summary>
/// <remarks>It follows the rules of <c>take-turns.lua</c>, by the clock of the test.</remarks>
internal sealed class KeyTurns(MemoryState state)
{
    private static readonly TimeSpan s_burst = TimeSpan.FromMilliseconds(100);

    private readonly Dictionary<string, DateTimeOffset> _holds = [];
    private readonly Dictionary<string, long> _lastTurns = [];
    private long _turns;

    public HashSet<string> Paused { get; } = [];

    public DateTimeOffset HeldUntil(string key) => _holds.GetValueOrDefault(key);

    public void Hold(string key, DateTimeOffset until)
    {
        if (until > HeldUntil(key))
        {
            _holds[key] = until;
        }
    }

    public void Resume(string key)
    {
        Paused.Remove(key);
        _holds.Remove(key);
    }

    public void StartDueWork(StoredGroup group)
    {
        FindMissingKeys(group);
        var queues = group.Open.GroupBy(open => open.FairnessKey).ToList();
        while (FreeConsumerOf(group) is { } consumer)
        {
            var next = queues
                .OrderBy(queue => _lastTurns.GetValueOrDefault(queue.Key))
                .Select(queue => NextOf(queue, consumer))
                .FirstOrDefault(open => open is not null);
            if (next is null)
            {
                return;
            }

            CountTurn(next, consumer);
            consumer.Start(group, next);
        }
    }

    private static void FindMissingKeys(StoredGroup group)
    {
        var consumer = group.Consumers.First(consumer => consumer.IsReading && consumer.IsFair);
        foreach (var open in group.Open.Where(open => open.FairnessKey.Length == 0))
        {
            var queue = consumer.RouteOf(open.Entry)?.FindQueue(open.Entry.Fields);
            open.FairnessKey = queue?.Key ?? "";
        }
    }

    private static MemoryConsumer? FreeConsumerOf(StoredGroup group)
    {
        var running = group.Consumers.Sum(consumer => consumer.Running.Count);
        return group.Consumers
            .Where(consumer => consumer.IsReading && consumer.IsFair && consumer.HasRoom(running))
            .MinBy(consumer => consumer.Running.Count);
    }

    /// <summary>Returns the entry of a key that may start now; null if there is none.</summary>
    private OpenEntry? NextOf(IGrouping<string, OpenEntry> queue, MemoryConsumer consumer)
    {
        var isHeld = Paused.Contains(queue.Key) || HeldUntil(queue.Key) > state.Now;
        if (isHeld || queue.Count(open => open.IsRunning) >= consumer.Options.KeyConcurrency)
        {
            return null;
        }

        HashSet<string> keysInUse = [];
        foreach (var open in queue)
        {
            var isFirst = consumer.OrderingKeyOf(open) is not { } key || keysInUse.Add(key);
            if (isFirst && !open.IsRunning && open.RetryAt <= state.Now)
            {
                return open;
            }
        }

        return null;
    }

    private void CountTurn(OpenEntry open, MemoryConsumer consumer)
    {
        var key = open.FairnessKey;
        _lastTurns[key] = ++_turns;

        var interval = consumer.Options.KeyInterval;
        if (interval > TimeSpan.Zero && key.Length > 0 && consumer.RouteOf(open.Entry) is not null)
        {
            Hold(key, interval < s_burst ? state.Now - s_burst + interval : state.Now);
            _holds[key] += interval;
        }
    }
}
