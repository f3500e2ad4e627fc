using System.Collections.Concurrent;
using AspireRedis.Chaos.Checking;

namespace AspireRedis.Chaos.Load;

/// <summary>Records the customers' requests and the responses. Safe for concurrent use.</summary>
internal sealed class History(TimeProvider clock)
{
    private readonly ConcurrentQueue<Purchase> _purchases = new();
    private readonly ConcurrentQueue<DateTimeOffset> _acknowledgements = new();
    private readonly ConcurrentDictionary<string, int> _answers = new();
    private readonly ConcurrentDictionary<Uri, DateTimeOffset> _lastBy = new();
    private readonly ConcurrentQueue<Answered> _answered = new();
    private readonly ConcurrentDictionary<string, Accepted> _accepted = new(StringComparer.Ordinal);
    private readonly ConcurrentQueue<(DateTimeOffset At, TimeSpan Took)> _served = new();
    private int _acknowledged;

    /// <summary>Gets the finished purchases, including those that customers abandoned.</summary>
    public IReadOnlyList<Purchase> Purchases => [.. _purchases];

    /// <summary>Gets the times at which customers first received status 201.</summary>
    public IReadOnlyList<DateTimeOffset> Acknowledgements => [.. _acknowledgements];

    /// <summary>Gets the number of responses by HTTP status, or by "timeout" or "disconnected" if there was no response.</summary>
    public IReadOnlyDictionary<string, int> Answers => _answers;

    public int Acknowledged => Volatile.Read(ref _acknowledged);

    /// <summary>Gets the first response with status 201 for each order, by order ID.</summary>
    public IReadOnlyDictionary<string, Accepted> Accepted => _accepted;

    /// <summary>
    /// Returns the time at which an instance first accepted an order after <paramref name="since"/>, or null if it never did.
    /// </summary>
    public DateTimeOffset? FirstAcceptedBy(Uri instance, DateTimeOffset since)
        => _accepted.Values.Where(a => a.By == instance && a.At > since).Select(a => (DateTimeOffset?)a.At).Min();

    /// <summary>Returns the longest time for which a customer waited for status 201 in a period, including all retries.</summary>
    public TimeSpan LongestWait(DateTimeOffset begin, DateTimeOffset end)
        => _served.Where(s => s.At >= begin && s.At <= end).Select(s => s.Took).DefaultIfEmpty().Max();

    /// <summary>Returns the longest time in a period during which no new order was acknowledged.</summary>
    public TimeSpan LongestSilence(DateTimeOffset begin, DateTimeOffset end)
    {
        var longest = TimeSpan.Zero;
        var last = begin;
        foreach (var at in Acknowledgements.Where(a => a > begin && a < end).Append(end).Order())
        {
            longest = at - last > longest ? at - last : longest;
            last = at;
        }
        return longest;
    }

    /// <summary>Returns the requests that completed after <paramref name="since"/>.</summary>
    public IEnumerable<Answered> AnswersSince(DateTimeOffset since) => _answered.Where(a => a.At >= since);

    /// <param name="by">The instance that received the request.</param>
    /// <param name="answer">The HTTP status, with the reason for a failure; or "timeout" or "disconnected".</param>
    /// <param name="failed">Whether the customer has to retry.</param>
    /// <param name="took">The duration of the request.</param>
    public void Answer(Uri by, string answer, bool failed, TimeSpan took)
    {
        _answered.Enqueue(new Answered(clock.GetUtcNow(), answer, failed, took));
        _answers.AddOrUpdate(answer, 1, (_, count) => count + 1);
        if (answer == "201")
        {
            _lastBy[by] = clock.GetUtcNow();
        }
    }

    /// <summary>Returns whether an instance has accepted an order after <paramref name="since"/>.</summary>
    public bool HasAccepted(Uri instance, DateTimeOffset since) => _lastBy.TryGetValue(instance, out var last) && last > since;

    /// <param name="took">The time since the customer's first request.</param>
    public void Acknowledge(TimeSpan took)
    {
        Interlocked.Increment(ref _acknowledged);
        _served.Enqueue((clock.GetUtcNow(), took));
        _acknowledgements.Enqueue(clock.GetUtcNow());
    }

    /// <summary>Records a response with status 201.</summary>
    /// <param name="orderId">The order ID.</param>
    /// <param name="by">The instance that responded.</param>
    /// <param name="took">The duration of the request.</param>
    /// <param name="inBothRegions">Whether the response confirmed that the standby region has the order too.</param>
    public void Accept(string orderId, Uri by, TimeSpan took, bool inBothRegions)
        => _accepted.TryAdd(orderId, new Accepted(by, clock.GetUtcNow(), clock.GetUtcNow() - took, inBothRegions));

    public void End(Purchase purchase) => _purchases.Enqueue(purchase);
}

/// <summary>An order that the shop has acknowledged.</summary>
/// <param name="By">The instance that responded.</param>
/// <param name="At">The time of the response.</param>
/// <param name="AskedAt">The time at which the request was sent.</param>
/// <param name="InBothRegions">Whether the response confirmed that the standby region has the order too.</param>
internal readonly record struct Accepted(Uri By, DateTimeOffset At, DateTimeOffset AskedAt, bool InBothRegions);

/// <summary>A finished request.</summary>
/// <param name="At">The time at which the request completed.</param>
/// <param name="Answer">The HTTP status, with the reason for a failure; or "timeout" or "disconnected".</param>
/// <param name="Failed">Whether the customer has to retry.</param>
/// <param name="Took">The duration of the request.</param>
internal readonly record struct Answered(DateTimeOffset At, string Answer, bool Failed, TimeSpan Took);
