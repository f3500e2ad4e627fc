using System.Text.RegularExpressions;
using AspireRedis.LocalServers;
using AspireRedis.Topology;
using StackExchange.Redis;

namespace AspireRedis.Chaos.Soak;

/// <summary>
/// Counts the keys of each kind in a shop. Any other key is considered a leak.
/// </summary>
/// <param name="Counts">The number of keys of each kind.</param>
/// <param name="Unexplained">Examples of keys of an unknown kind.</param>
/// <param name="UnexplainedCount">The number of keys of an unknown kind.</param>
internal sealed record KeyCensus(IReadOnlyDictionary<string, int> Counts, IReadOnlyList<string> Unexplained, int UnexplainedCount)
{
    private const int PageSize = 5000;
    private const int Shown = 20;

    private const string Tag = @"\{[^{}]+\}";
    private const string Id = "[0-9a-f]{32}";
    private const string Stream = $"(events:(order-(placed|paid|ended)|payments|items-sold|reservation-overdue)|email_stream|monthly-sales:changes):{Tag}";
    private const string Job = "(delete-old-(orders|sales)|reminders|migrate-[a-z-]+)";
    private const string Lock = $"(inventory_lock|lock:[a-z-]+):{Tag}[^{{}}]*?";

    // The first kind that matches applies.
    private static readonly KeyKind[] s_kinds =
    [
        new("order or its recipient", false, $"(order|recipient):{Tag}:{Id}"),
        new("mark of an event or job", false, $"handled:{Tag}:.+"),
        new("idempotency key", false, $"idempotency:orders:{Tag}:(key:{Id}(:claim)?|secret)"),
        new("receipt of a commit", false, $"commit:[a-z]+:{Tag}:{Id}"),
        new("sold items", false, $"reserved-items:{Tag}:[^/]+/{Id}"),
        new("customer's orders", false, $"index:order:{Tag}:of-customer/.+"),
        new("notified mailbox", false, $"notified-mailbox:{Tag}:[0-9a-f]+"),
        new("abandoned lines of a caller", false, $"used-quota:{Tag}:[^/]+/abandoned/.+"),
        new("product", false, $"(product|stock-change):{Tag}:.+"),
        new("history of sales", false, $"monthly-sales:(history:|id:)?{Tag}:.+|index:monthly-sales:{Tag}:by-month"),
        new("sales figures", false, $"product-sales@v(1:(state:)?|ersions:){Tag}.*|lock:product-sales@v1:.*:fence"),
        new("shared by the whole shop", false, $"{Stream}|index:[a-z]+:{Tag}:(by-[a-z]+|paid|unpaid|is-offered/.+)|[^{{]+:(partitions|retention)"),
        new("catalog of a record type", false, $"[a-z-]+(@v1)?:catalog:{Tag}:changes"),
        new("owners of a name", false, $"[a-z-]+(@v1)?:catalog:{Tag}:owners|{Stream}:state:(publishers|timers):[a-z-]+"),
        new("recurring job", false, $"(job|(index:)?recurring-job-[a-z]+):{Tag}[:/]{Job}.*"),
        new("queue of a recurring job", false, $"(recurring-job-queue:|group:recurring-job-){Job}:.+"),
        new("instances of a consumer group", false, $"{Stream}:(instances|handler|state|commits):.+"),
        new("reports of the instances", false, @"redis:\{instances\}.*"),
        new("counter of the run", false, $"counter:{Tag}:.+"),
        new("last fencing token of a lock", false, $"{Lock}:fence"),
        new("lease or its queue", true, Lock),
        new("rate limit", true, "ratelimit:.+"),
        new("unfinished work", true, $"{Stream}:(scheduled?|confirmed|queue:.+)|used-quota:.+|index:reserved-items:.+"),
        new("busy consumers of a group", true, $"group:[^:]+:{Tag}:owners"),
        new("switchover", true, "redis:switchover"),
    ];

    /// <summary>Gets the total number of keys.</summary>
    public int Total => Counts.Values.Sum() + UnexplainedCount;

    /// <summary>Gets a description of short-lived keys that still exist, or null if there are none.</summary>
    public string? Passing => s_kinds.Where(k => k.IsPassing && Counts.ContainsKey(k.Name)).Select(k => $"{Counts[k.Name]} x {k.Name}")
        .DefaultIfEmpty().Aggregate((a, b) => $"{a}, {b}");

    /// <param name="topology">The topology of the servers.</param>
    /// <param name="node">The server to scan. It may be a replica.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    public static async Task<KeyCensus> TakeAsync(RedisTopology topology, RedisNode node, CancellationToken cancellationToken)
    {
        var options = ConfigurationOptions.Parse(topology.ConnectionStringOf(node));
        options.AsyncTimeout = 30_000;
        await using var connection = await ConnectionMultiplexer.ConnectAsync(options);
        var counts = new Dictionary<string, int>(StringComparer.Ordinal);
        var unexplained = new List<string>();
        var unexplainedCount = 0;
        await foreach (var key in connection.GetServers().Single().KeysAsync(pageSize: PageSize).WithCancellation(cancellationToken))
        {
            var name = (string)key!;
            if (s_kinds.FirstOrDefault(k => k.Keys.IsMatch(name)) is { } kind)
            {
                counts[kind.Name] = counts.GetValueOrDefault(kind.Name) + 1;
                continue;
            }
            unexplainedCount++;
            if (unexplained.Count < Shown)
            {
                unexplained.Add(name);
            }
        }
        return new KeyCensus(counts, unexplained, unexplainedCount);
    }

    /// <param name="Name">The name of the kind.</param>
    /// <param name="IsPassing">
    /// Whether such keys are short-lived. They are deleted when the work that they belong to is done, or within a minute.
    /// </param>
    /// <param name="Pattern">The regular expression for a whole key name.</param>
    private sealed record KeyKind(string Name, bool IsPassing, string Pattern)
    {
        public Regex Keys { get; } = new($"^(?:{Pattern})$");
    }
}
