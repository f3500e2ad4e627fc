using System.Runtime.ExceptionServices;
using AspireRedis.Coordination;
using Microsoft.Extensions.Time.Testing;
using StackExchange.Redis;

namespace AspireRedis.Testing;

/// <summary>
/// Keeps the data of one deployment in memory. A test uses it to wait for work, to read events, and to provoke faults.
/// </summary>
/// <remarks>Add it to a host with <c>UseInMemoryRedis</c>; see docs/guides/testing.md. Safe for concurrent use.</remarks>
public sealed class InMemoryRedis
{
    private Exception? _brokenRule;

    /// <summary>Initializes an empty deployment.</summary>
    /// <param name="clock">The clock for timers, retries, jobs, rate limits and expiry, usually a <see cref="TestClock"/>.</param>
    public InMemoryRedis(TimeProvider clock)
    {
        ArgumentNullException.ThrowIfNull(clock);
        State = new MemoryState(clock, this);
    }

    /// <summary>Gets the clock.</summary>
    public TimeProvider Clock => State.Clock;

    /// <summary>
    /// Gets or sets the maximum real time that <see cref="WaitUntilIdleAsync"/> waits. The default is 30 s.
    /// </summary>
    public TimeSpan IdleTimeout { get; set; } = TimeSpan.FromSeconds(30);

    /// <summary>
    /// Gets or sets a value indicating whether each handled event is delivered once more, as if the instance had crashed
    /// before it acknowledged the event. The default is false.
    /// </summary>
    public bool DeliverEventsTwice { get; set; }

    /// <summary>
    /// Gets or sets a value indicating whether an event's handler fails once after each of its transactions. The
    /// default is false.
    /// </summary>
    /// <remarks>
    /// The transaction commits, and then throws a <see cref="RedisOutcomeUnknownException"/>. The retry starts at once,
    /// and gets one write further. The library's own writes count too, so do not rely on the number of attempts.
    /// </remarks>
    public bool FailAfterEachWrite { get; set; }

    /// <summary>
    /// Gets or sets a value indicating whether the first run of each transaction's function is discarded, as after a
    /// conflict. The default is true, so that a side effect in such a function shows up in the first test.
    /// </summary>
    public bool RunTransactionsTwice { get; set; } = true;

    internal MemoryState State { get; }

    private IEnumerable<IOutbox> Outboxes => State.RunningHosts.SelectMany(host => host.Outboxes);

    /// <summary>
    /// Waits until all due events, outboxes, channel messages, jobs and projections have been handled, including those that they
    /// cause.
    /// </summary>
    /// <remarks>
    /// Does not wait for timers and retries that are due later, handlers that sleep on a <see cref="TestClock"/>,
    /// paused groups, leader services, or HTTP requests.
    /// <para>
    /// If a handler or a job has failed because it broke a rule of the library, this method throws the library's error.
    /// It throws the first such error since the previous call. A handler's own exception only causes a retry.
    /// </para>
    /// </remarks>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="TimeoutException">
    /// Work was still running after <see cref="IdleTimeout"/>. The message names it.
    /// </exception>
    /// <exception cref="InvalidOperationException">
    /// A handler or a job has broken a rule, for example with a write outside its final commit. Or the application has saved
    /// data in SQL, and discarded an unsaved event.
    /// </exception>
    /// <exception cref="PartitionException">A transaction of a handler or a job has used the wrong partition.</exception>
    /// <exception cref="ArgumentException">A handler or a job has exceeded a limit of the library.</exception>
    public async Task WaitUntilIdleAsync(CancellationToken cancellationToken = default)
    {
        using var timeout = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        timeout.CancelAfter(IdleTimeout);

        // Running jobs look for a cancellation only once per second, and the clock does not stop for that.
        var checks = Task.WhenAll(State.RunningHosts.Select(host => host.JobStore.CheckCancellationsAsync()));
        await checks.WaitAsync(timeout.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

        // With Redis, a timer retries blocked records and deletes unused versions. This call also waits for a running build.
        var builds = Task.WhenAll(State.RunningHosts.Select(host => host.Projections.CheckAsync(cancellationToken)));
        await builds.WaitAsync(timeout.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

        // Another thread may still be firing due timers. This timer fires after all of them.
        var timersFired = new TaskCompletionSource();
        using var lastTimer = Clock.CreateTimer(_ => timersFired.SetResult(), null, TimeSpan.Zero, Timeout.InfiniteTimeSpan);
        while (true)
        {
            cancellationToken.ThrowIfCancellationRequested();
            var haveCallbacksEnded = timersFired.Task.IsCompleted && State.Read(() => State.Cancellations.IsCompleted);

            // Only the exception needs all work. Listing it after each change would be quadratic.
            var hasTimedOut = timeout.IsCancellationRequested;
            var (busy, changed) = State.Read(() => (State.Busy.Take(hasTimedOut ? int.MaxValue : 1).ToList(), State.Changed));
            if (!builds.IsCompleted)
            {
                busy.Add("the build of a projection");
            }
            else if (Clock is TestClock && !haveCallbacksEnded)
            {
                busy.Add("the callback of a lost lease or of a timer (a fake clock stops if a timer throws)");
            }
            else if (busy.Count == 0)
            {
                if (await WakeBusyOutboxAsync(cancellationToken).ConfigureAwait(false) is { } outbox)
                {
                    busy.Add($"the outbox '{outbox.Name}'");
                }
                else if (!changed.IsCompleted || !Outboxes.Any())
                {
                    // Otherwise, a relay may have started a handler during the queries.
                    ThrowIfRuleWasBroken();
                    ThrowIfEventsWereLost();
                    return;
                }
            }

            if (hasTimedOut && !cancellationToken.IsCancellationRequested)
            {
                ThrowIfRuleWasBroken();
                throw new TimeoutException(
                    $"This work is still running after {IdleTimeout}: {string.Join("; ", busy.Distinct())}. "
                    + "If it is a handler that calls Task.Delay with a fake clock, use a TestClock and await the delay. "
                    + "Otherwise, advance that clock first.");
            }

            // Poll, because there is no signal when an outbox changes or when a handler begins to await a delay.
            await changed.WaitAsync(TimeSpan.FromMilliseconds(1), timeout.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>
    /// Advances the fake clock. Stops at each timer, retry and job on the way, and waits until its work is done.
    /// </summary>
    /// <remarks>
    /// To skip time instead, as in an outage, advance the clock yourself and call <see cref="WaitUntilIdleAsync"/>.
    /// </remarks>
    /// <param name="period">The time that passes.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="ArgumentOutOfRangeException">The period is negative.</exception>
    /// <exception cref="InvalidOperationException">The clock is not a <see cref="FakeTimeProvider"/>.</exception>
    /// <inheritdoc cref="WaitUntilIdleAsync" path="/exception"/>
    public async Task AdvanceAsync(TimeSpan period, CancellationToken cancellationToken = default)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(period, TimeSpan.Zero);
        if (Clock is not FakeTimeProvider clock)
        {
            throw new InvalidOperationException(
                $"A {Clock.GetType().Name} cannot be advanced. "
                + "Register a TestClock as the application's TimeProvider.");
        }

        var end = clock.GetUtcNow() + period;
        await CheckHostsAsync(cancellationToken).ConfigureAwait(false);
        await WaitUntilIdleAsync(cancellationToken).ConfigureAwait(false);
        for (var now = clock.GetUtcNow(); now < end; now = clock.GetUtcNow())
        {
            var next = State.Read(() => State.Deadlines.Append(end).Min());
            clock.Advance(next > now ? next - now : TimeSpan.Zero);
            await WaitUntilIdleAsync(cancellationToken).ConfigureAwait(false);
        }

        await CheckHostsAsync(cancellationToken).ConfigureAwait(false);
    }

    /// <summary>
    /// Returns the events of a type that have been published so far, oldest first. Timers count when they have fired.
    /// </summary>
    public IReadOnlyList<T> Published<T>()
        where T : class
    {
        return State.Read(() => EventsOf<T>().Select(found => found.Event).ToList());
    }

    /// <summary>Appends an entry as another program would with <c>XADD</c>; see <see cref="EventOptions.AcceptsPlainEntries"/>.</summary>
    /// <param name="key">The key that the stream would have in Redis, such as <c>events:order-placed:{default}</c>.</param>
    /// <param name="fields">The names and values of at least one field.</param>
    /// <exception cref="ArgumentException">There is no field, or no running host handles a stream with this key.</exception>
    public void AppendPlainEntry(string key, IReadOnlyDictionary<string, string> fields)
    {
        ArgumentNullException.ThrowIfNull(fields);
        ArgumentOutOfRangeException.ThrowIfZero(fields.Count);
        var entry = fields.Select(field => new NameValueEntry(StreamFields.Raw(field.Key), StreamFields.Raw(field.Value))).ToArray();
        State.Change(() =>
        {
            var stream = State.Streams.FirstOrDefault(HasKey)
                ?? throw new ArgumentException($"No handler reads the key '{key}'. Check its hash tag.", nameof(key));
            stream.Append(key, entry);
        });

        bool HasKey(StoredStream stream) => stream.Groups.Values.Any(group => group.Consumers.Exists(consumer => consumer.Reads(key)));
    }

    /// <summary>Returns the dead letters of all streams.</summary>
    public IReadOnlyList<DeadLetter> DeadLetters()
    {
        return State.Read(() => State.Streams
            .SelectMany(stream => stream.DeadLetters.All)
            .Select(dead => dead.Letter)
            .ToList());
    }

    /// <summary>
    /// Delivers published events to all groups again, with their original ids. This simulates duplicates that come
    /// late.
    /// </summary>
    /// <param name="predicate">Selects the events; null for all events of the type.</param>
    /// <returns>The number of selected events.</returns>
    public int Redeliver<T>(Func<T, bool>? predicate = null)
        where T : class
    {
        return State.Change(() =>
        {
            var count = 0;
            foreach (var (stream, entry, message) in EventsOf<T>())
            {
                if (predicate is null || predicate(message))
                {
                    stream.Deliver(entry);
                    count++;
                }
            }

            return count;
        });
    }

    /// <summary>
    /// Loses the reply to the next commit that writes a record, or publishes or schedules an event, of a type. The
    /// commit takes effect, but its caller gets a <see cref="RedisOutcomeUnknownException"/>.
    /// </summary>
    public void LoseNextReply<T>()
        where T : class
    {
        State.Change(() => State.RepliesToLose.Add(typeof(T)));
    }

    /// <summary>
    /// Takes leases from their holders, as if they had expired during a pause. The next waiters get them.
    /// </summary>
    /// <param name="prefix">
    /// The name of a lease, or its beginning. Leader services use <c>leader:</c>, and jobs use <c>job:</c>.
    /// </param>
    /// <exception cref="InvalidOperationException">No such lease is held.</exception>
    public void LoseLeases(string prefix)
    {
        ArgumentNullException.ThrowIfNull(prefix);
        State.Change(() => State.Leases.Lose(prefix));
    }

    internal void NoteBrokenRule(Exception error) => Interlocked.CompareExchange(ref _brokenRule, error, null);

    // With Redis, a timer does this. Here, that timer would slow down each test that advances the clock by days.
    private Task CheckHostsAsync(CancellationToken cancellationToken)
        => Task.WhenAll(State.RunningHosts.Select(host => host.CheckAsync(cancellationToken)));

    private void ThrowIfRuleWasBroken()
    {
        if (Interlocked.Exchange(ref _brokenRule, null) is { } error)
        {
            ExceptionDispatchInfo.Throw(error);
        }
    }

    private void ThrowIfEventsWereLost()
    {
        var losses = Outboxes.Select(outbox => outbox.TakeLoss()).OfType<string>().ToList();
        if (losses.Count > 0)
        {
            throw new InvalidOperationException(string.Join(' ', losses));
        }
    }

    /// <summary>Returns an outbox that has due events, and wakes its relay; null if there is none.</summary>
    private async Task<IOutbox?> WakeBusyOutboxAsync(CancellationToken cancellationToken)
    {
        foreach (var outbox in Outboxes)
        {
            if (await outbox.HasDueEventsAsync(cancellationToken).ConfigureAwait(false))
            {
                outbox.WakeRelay();
                return outbox;
            }
        }

        return null;
    }

    private IEnumerable<(StoredStream Stream, StoredEntry Entry, T Event)> EventsOf<T>()
    {
        var type = State.Publishers
            .Select(events => events.Find(typeof(T)))
            .OfType<EventType>()
            .MaxBy(candidate => candidate.Version);
        if (type is null)
        {
            yield break;
        }

        var stream = State.StreamOf(type.Stream.Name);
        foreach (var entry in stream.Entries)
        {
            if (entry.EventName != type.Name || entry.OnlyFor is not null)
            {
                continue;
            }

            if (type.Decode(entry.Fields) is T decoded)
            {
                yield return (stream, entry, decoded);
            }
        }
    }
}
