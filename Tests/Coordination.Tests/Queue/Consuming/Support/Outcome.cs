using System.Globalization;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>A row in the result table, which describes what happened to the acknowledged events.</summary>
/// <param name="Fault">The killed process, and when it was killed.</param>
/// <param name="Effect">The kind of effect, either inside or outside Redis.</param>
/// <param name="Kills">The number of kills.</param>
/// <param name="Acknowledged">The number of events whose append was acknowledged.</param>
/// <param name="Lost">The number of acknowledged events without an effect.</param>
/// <param name="Repeated">The number of events with more than one effect.</param>
/// <param name="ForeignKey">The number of events whose effects had different idempotency keys.</param>
internal sealed record Outcome(string Fault, string Effect, int Kills, int Acknowledged, int Lost, int Repeated, int ForeignKey)
{
    public static Outcome OfState(string fault, int kills, EventLog log, IReadOnlyDictionary<int, int> counts)
        => new(fault, "state in Redis", kills, log.Acknowledged.Count, log.Acknowledged.Count(n => !counts.ContainsKey(n)),
        counts.Count(c => c.Value > 1), 0);

    /// <param name="fault">The killed process, and when it was killed.</param>
    /// <param name="kills">The number of kills.</param>
    /// <param name="log">The appended events.</param>
    /// <param name="mails">The number and idempotency key of each email.</param>
    public static Outcome OfMails(string fault, int kills, EventLog log, IEnumerable<string> mails)
    {
        var byNumber = mails.Select(l => l.Split(' ')).ToLookup(m => int.Parse(m[0], CultureInfo.InvariantCulture), m => m[1]);
        return new(fault, "mail", kills, log.Acknowledged.Count, log.Acknowledged.Count(n => !byNumber.Contains(n)),
            byNumber.Count(m => m.Count() > 1), byNumber.Count(m => m.Distinct().Count() > 1));
    }

    /// <summary>
    /// Gets whether the result is correct. Effects in Redis must happen exactly once. Other effects may be repeated, but only with the same
    /// idempotency key.
    /// </summary>
    public bool IsRight => Lost == 0 && ForeignKey == 0 && (Effect == "mail" || Repeated == 0);
}
