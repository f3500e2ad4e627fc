using System.Diagnostics;
using System.Globalization;

namespace AspireRedis.Tool.Doctor.Reading;

/// <summary>Reads the streams of a primary and their consumer groups.</summary>
internal static class StreamsReader
{
    private const int KeysAtATime = 1000;
    private const int Countable = 100;

    // A longer scan would slow down a server with many keys.
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(5);

    // Applications can choose event IDs that are not timestamps.
    private static readonly long s_lastTime = DateTimeOffset.MaxValue.ToUnixTimeMilliseconds();

    /// <returns>The streams, and whether the scan was completed.</returns>
    public static async Task<(IReadOnlyList<StreamState> Streams, bool AreAll)> ReadAsync(Visit node, CancellationToken cancellationToken)
    {
        var began = Stopwatch.GetTimestamp();
        var cursor = "0";
        var keys = new HashSet<string>(StringComparer.Ordinal);
        List<StreamState> streams = [];
        do
        {
            if (Replies.Items(await node.TryAsync(cancellationToken, "SCAN", cursor, "COUNT", KeysAtATime, "TYPE", "stream"))
                is not [string next, object?[] found])
            {
                return (streams, true);
            }
            cursor = next;
            foreach (var key in found.Cast<string>().Where(keys.Add))
            {
                if (await StreamAsync(node, key, cancellationToken) is { } stream)
                {
                    streams.Add(stream);
                }
            }
        }
        while (cursor != "0" && Stopwatch.GetElapsedTime(began) < s_bound);
        return (streams, cursor == "0");
    }

    private static async Task<StreamState?> StreamAsync(Visit node, string key, CancellationToken cancellationToken)
    {
        var stream = Replies.Fields(await node.TryAsync(cancellationToken, "XINFO", "STREAM", key));
        if (stream.Count == 0)
        {
            // The stream was deleted, or the user may not read it.
            return null;
        }
        var length = (long)stream["length"]!;
        List<GroupState> groups = [];
        foreach (var group in Replies.Items(await node.TryAsync(cancellationToken, "XINFO", "GROUPS", key)).Select(Replies.Fields))
        {
            var name = (string)group["name"]!;
            var idle = Replies.Items(await node.TryAsync(cancellationToken, "XINFO", "CONSUMERS", key, name)).Select(Replies.Fields)
                .Select(c => (long)c["idle"]!).ToList();
            // Counts short backlogs itself, because after a failover, Redis can report a wrong lag or none. describe-group.lua does the
            // same.
            var undelivered = await node.TryAsync(cancellationToken, "XRANGE", key, $"({group["last-delivered-id"]}", "+", "COUNT", Countable)
                is object?[] { Length: < Countable } few ? few.Length : group.GetValueOrDefault("lag") as long?;
            groups.Add(new GroupState(name, undelivered + (long)group["pending"]!,
                idle.Count == 0 ? null : TimeSpan.FromMilliseconds(idle.Min())));
        }
        return new StreamState(key, length, stream.GetValueOrDefault("entries-added") is long added ? added : length,
            stream.GetValueOrDefault("first-entry") is object?[] and [string id, ..]
                && long.TryParse(id.Split('-')[0], CultureInfo.InvariantCulture, out var at) && at < s_lastTime
                ? DateTimeOffset.UtcNow - DateTimeOffset.FromUnixTimeMilliseconds(at) : TimeSpan.Zero, groups);
    }
}
