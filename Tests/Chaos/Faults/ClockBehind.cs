using System.Globalization;
using AspireRedis.Contracts;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using AspireRedis.Topology;
using StackExchange.Redis;

namespace AspireRedis.Chaos.Faults;

/// <summary>
/// Makes a new primary reuse the stream IDs of events that were lost in the failover, as happens if its clock is behind. To simulate this
/// without changing a clock, the class sets the last ID of each stream ten minutes ahead. All servers then generate IDs by incrementing the
/// last one. Next, the class disconnects the replicas and appends events that exist only on the old primary. Real orders would cause too
/// few such events, because each waits until the replicas have acknowledged it.
/// </summary>
internal sealed class ClockBehind
{
    private const string Group = "mailers";
    private const int LostEvents = 50;

    // Must exceed the number of new events that are published before the naive consumer has found enough duplicate IDs.
    private const int LostToNaive = 1000;
    private const int NaiveReaders = 4;
    private const int Mistaken = 10;

    private static readonly TimeSpan s_ahead = TimeSpan.FromMinutes(10);
    private static readonly TimeSpan s_naiveBound = TimeSpan.FromSeconds(60);
    private static readonly TimeSpan s_look = TimeSpan.FromMilliseconds(10);
    private static readonly TimeSpan s_block = TimeSpan.FromSeconds(1);

    private readonly RedisTopology _topology;
    private readonly bool _naive;
    private readonly HashSet<string> _inHand = new(StringComparer.Ordinal);

    private readonly ShopStreams _streams;

    private ClockBehind(RedisTopology topology, ShopPartitions partitions, bool naive)
    {
        _topology = topology;
        _streams = new ShopStreams(partitions);
        _naive = naive;
    }

    // Nothing repairs a skipped email. Reminders would repair a skipped payment, and the next sale a skipped change of the figures.
    private string NaiveStream => _streams.Mails.Single();

    /// <param name="topology">The topology of the servers.</param>
    /// <param name="primary">The current primary.</param>
    /// <param name="partitions">The partitions of the shop's keys.</param>
    /// <param name="naive">
    /// Whether to add a faulty consumer that identifies events only by their stream ID. If a new event has the same ID as a lost one, this
    /// consumer acknowledges the new event without handling it.
    /// </param>
    public static async Task<ClockBehind> BeginAsync(RedisTopology topology, RedisNode primary, ShopPartitions partitions, bool naive)
    {
        await using var connection = await ConnectAsync(topology, primary);

        // The lost events are copies of a real one. On a slow machine, the shop may not have sold anything yet.
        var sold = new ShopStreams(partitions).SalesChanges;
        await Eventually.TrueAsync(
            async () => (await Task.WhenAll(sold.Select(stream => connection.GetDatabase().StreamLengthAsync(stream)))).Sum() > 0,
            "the shop has sold an item");
        var ahead = string.Create(CultureInfo.InvariantCulture, $"{(DateTimeOffset.UtcNow + s_ahead).ToUnixTimeMilliseconds()}-0");
        foreach (var stream in new ShopStreams(partitions).All)
        {
            await connection.GetDatabase().ExecuteAsync("XSETID", stream, ahead);
        }
        // Revokes the replicas' permission to sync. Cutting the network link would not be enough, because the data would still arrive after
        // the link is healed.
        await connection.GetDatabase().ExecuteAsync("WAIT", topology.Replicas.Count, 2000);
        foreach (var user in new[] { "default", DeploymentUsers.Replication })
        {
            await connection.GetDatabase().ExecuteAsync("ACL", "SETUSER", user, "-psync", "-sync");
        }
        await connection.GetDatabase().ExecuteAsync("CLIENT", "KILL", "TYPE", "replica");
        var behind = new ClockBehind(topology, partitions, naive);
        await behind.AppendLostEventsAsync(connection.GetDatabase());
        return behind;
    }

    /// <summary>
    /// Appends copies of the last event, which exist only on the old primary. No service handles them, because services wait until the
    /// replicas have an event.
    /// </summary>
    private async Task AppendLostEventsAsync(IDatabase database)
    {
        var lasts = new List<(RedisKey Stream, StreamEntry Entry)>();
        foreach (var stream in _naive ? _streams.Mails : _streams.OrderPaid.Concat(_streams.OrderPlaced))
        {
            if (await database.StreamRangeAsync(stream, count: 1, messageOrder: Order.Descending) is [var entry])
            {
                lasts.Add((stream, entry));
            }
        }
        if (lasts.Count == 0)
        {
            return;
        }
        for (var i = 0; i < (_naive ? LostToNaive : LostEvents); i++)
        {
            var (stream, last) = lasts[i % lasts.Count];
            NameValueEntry[] fields =
                [.. last.Values.Select(f => f.Name == "event_id" ? new NameValueEntry(f.Name, $"lost-{Guid.NewGuid():N}") : f)];
            if (_naive)
            {
                await AppendIntoNaiveHandAsync(database, fields);
                continue;
            }
            await database.StreamAddAsync(stream, fields);
            // Spreads the events over time, so that every consumer receives some.
            await Task.Delay(s_look);
        }
    }

    /// <summary>
    /// Appends an event and reads it as the naive consumer in the same transaction, so that no other consumer can read the event first.
    /// </summary>
    private async Task AppendIntoNaiveHandAsync(IDatabase database, NameValueEntry[] fields)
    {
        var transaction = database.CreateTransaction();
        var append = transaction.StreamAddAsync(NaiveStream, fields);
        var read = transaction.StreamReadGroupAsync(NaiveStream, Group, "naive", StreamPosition.NewMessages);
        await transaction.ExecuteAsync();
        if (!(await read).Any(e => e.Id == append.Result))
        {
            throw new InvalidOperationException("The naive consumer did not receive the event that the failover is about to lose.");
        }
        _inHand.Add(append.Result.ToString());
    }

    /// <summary>
    /// Waits for the new primary. If there is a naive consumer, also waits until that consumer has acknowledged enough events without
    /// handling them.
    /// </summary>
    /// <param name="promotion">The task that completes with the new primary.</param>
    /// <exception cref="TimeoutException">The naive consumer received too few events with known IDs.</exception>
    public async Task GoOnAsync(Task<RedisNode> promotion)
    {
        var primary = await promotion;
        if (!_naive)
        {
            return;
        }
        var mistaken = 0;
        using var over = new CancellationTokenSource(s_naiveBound);
        await Task.WhenAll(Enumerable.Range(0, NaiveReaders).Select(async _ =>
        {
            await using var connection = await ConnectAsync(_topology, primary);
            while (Volatile.Read(ref mistaken) < Mistaken && !over.IsCancellationRequested)
            {
                var database = connection.GetDatabase();
                var reply = await database.ExecuteAsync("XREADGROUP", "GROUP", Group, "naive", "COUNT", 1,
                    "BLOCK", (long)s_block.TotalMilliseconds, "STREAMS", (RedisKey)NaiveStream, ">");
                foreach (var entry in reply.IsNull ? [] : (RedisResult[])reply[0][1]!)
                {
                    var id = (string)entry[0]!;
                    // The naive consumer leaves all other events pending, and the real consumers claim them.
                    if (_inHand.Contains(id) && await database.StreamAcknowledgeAsync(NaiveStream, Group, id) == 1)
                    {
                        Interlocked.Increment(ref mistaken);
                    }
                }
            }
        }));
        if (mistaken < Mistaken)
        {
            throw new TimeoutException(
                $"The naive consumer received only {mistaken} events with the IDs of lost events within {s_naiveBound.TotalSeconds} s.");
        }
    }

    private static async Task<ConnectionMultiplexer> ConnectAsync(RedisTopology topology, RedisNode node)
    {
        var options = ConfigurationOptions.Parse(topology.ConnectionStringOf(node));
        options.Protocol = RedisProtocol.Resp2;
        options.BacklogPolicy = BacklogPolicy.FailFast;
        options.AllowAdmin = true;
        return await ConnectionMultiplexer.ConnectAsync(options);
    }
}
