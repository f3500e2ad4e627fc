using System.Buffers;
using System.Globalization;
using System.Text.Json;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Queue;

/// <summary>Calls <c>exchange.lua</c> for one consumer in one partition. Not safe for concurrent use.</summary>
internal sealed class ExchangeScript(GroupContext group, StreamPart part, string channelPrefix)
{
    // The script is not repeatable, because a second run would give the same run ids to other events.
    private static readonly RedisScript s_exchange = RedisScript.Load<ExchangeScript>("exchange");

    private readonly RedisKey[] _keys = StreamKeys.QueueOf(part.Key, group.Name);
    private readonly ReadOnlyMemory<byte> _settings = ToJson(json => WriteSettings(json, group, part, channelPrefix));
    private List<EventFormat> _readable = [];
    private long _sequence;
    private bool _knowsBacklog;

    /// <returns>The reply; null if the group does not exist.</returns>
    public async Task<ExchangeReply?> RunAsync(
        DurableWriter writer,
        ExchangeRequest request,
        Durability durability,
        CancellationToken cancellationToken)
    {
        _sequence++;
        List<RedisKey> keys = [.. _keys];
        RedisValue[] arguments = [group.Name, _settings, ToJson(json => WriteRequest(json, request, keys))];
        Predicate<RedisResult>? isUnchanged = request.IsIdle ? IsUnchanged : null;
        var result = await writer.RunAsync(s_exchange, [.. keys], arguments, durability, isUnchanged, cancellationToken)
            .ConfigureAwait(false);
        var reply = result.IsNull ? null : ReadReply(result);
        _knowsBacklog = reply is { HasMore: true };
        return reply;
    }

    // Handing out a run is a write, so such a reply has no run either.
    private static bool IsUnchanged(RedisResult result)
        => !result.IsNull && (bool)result.ToDictionary(StringComparer.Ordinal)["isUnchanged"];

    private static ReadOnlyMemory<byte> ToJson(Action<Utf8JsonWriter> writeProperties)
    {
        var buffer = new ArrayBufferWriter<byte>(512);
        using var json = new Utf8JsonWriter(buffer);
        json.WriteStartObject();
        writeProperties(json);
        json.WriteEndObject();
        json.Flush();
        return buffer.WrittenMemory;
    }

    private static void WriteSettings(Utf8JsonWriter json, GroupContext group, StreamPart part, string channelPrefix)
    {
        var options = group.Options;
        json.WriteString("consumer", group.Consumer);
        json.WriteString("channel", channelPrefix + StreamKeys.ChannelOf(part.Key));
        WriteTime(json, "minIdle", options.MinIdle);
        WriteTime(json, "heartbeat", options.HeartbeatInterval);
        WriteTime(json, "deduplicationPeriod", options.DeduplicationPeriod);
        WriteTime(json, "unreadableTimeout", options.UnreadableTimeout);
        json.WriteNumber("batchSize", options.BatchSize);
        json.WriteBoolean("hasBatches", group.Routes.HasBatches);
        json.WriteBoolean("deletesHandled", options.DeleteHandled);

        // A permit of the group's rate must not be spent on an entry that then turns out to be blocked or skipped.
        json.WriteBoolean("sortsAhead", group.Routes.HasFairnessKey || options.MaxGroupRate is not null);
        if (group.Routes.HasFairnessKey)
        {
            json.WriteBoolean("sharesTenants", group.SharesTenants);
            json.WriteNumber("tenantConcurrency", options.KeyConcurrency);
        }

        if (options.MaxKeyRate is not null)
        {
            json.WriteNumber("tenantInterval", options.KeyInterval.TotalMilliseconds);
        }

        json.WriteString("defaultType", group.Stream.PlainEventName ?? group.Routes.Of([])!.Type.Name);
        json.WriteStartObject("types");
        foreach (var name in options.SkippedNames)
        {
            json.WriteString(name, "skipped");
        }

        foreach (var route in group.Routes.All)
        {
            json.WriteString(route.Type.Name, TreatmentOf(route));
        }

        json.WriteEndObject();

        static string TreatmentOf(EventRoute route) => route.Type.OrderingKeyOf is null ? "unordered" : "ordered";
    }

    private static void WriteTime(Utf8JsonWriter json, string name, TimeSpan time)
        => json.WriteNumber(name, (long)Math.Ceiling(time.TotalMilliseconds));

    private static byte CodeOf(DeliveryDecision decision, QueuedEvent entry) => decision.Outcome switch
    {
        EntryOutcome.Skipped when entry.IsDeleted => (byte)'l',
        EntryOutcome.Handled or EntryOutcome.Skipped => (byte)'d',
        EntryOutcome.Running => (byte)'k',
        EntryOutcome.DeadLettered => (byte)'x',
        _ => (byte)'-',
    };

    private static IEnumerable<MarkKey> MarksOf(RunReport report)
        => report.Decisions.Select(decision => decision.Mark).OfType<Mark>()
            .Where(mark => HashTag.Has(report.Run.Part.Key, mark.Partition))
            .Select(mark => mark.Place);

    private static void WriteMarks(Utf8JsonWriter json, RunReport report, List<RedisKey> keys)
    {
        var marks = MarksOf(report).ToList();
        if (marks.Count == 0)
        {
            return;
        }

        json.WriteNumber("firstMark", keys.Count + 1);
        keys.AddRange(marks.Select(mark => (RedisKey)mark.Key));
        json.WriteNumber("lastMark", keys.Count);
    }

    private void WriteRequest(Utf8JsonWriter json, ExchangeRequest request, List<RedisKey> keys)
    {
        json.WriteString("sequence", _sequence.ToString(CultureInfo.InvariantCulture));
        json.WriteNumber("workers", request.Workers);
        json.WriteNumber("runLength", request.RunLength);
        json.WriteBoolean("isIdle", request.IsIdle);
        json.WriteBoolean("knowsBacklog", _knowsBacklog);
        if (request.Held is { } held)
        {
            json.WriteStartArray("held");
            foreach (var id in held)
            {
                json.WriteStringValue(id);
            }

            json.WriteEndArray();
        }

        json.WriteStartObject("readable");
        _readable.ForEach(format => json.WriteBoolean(format.Key, true));
        json.WriteEndObject();

        // All marks of a group in one partition have the same archives.
        foreach (var mark in request.Reports.SelectMany(MarksOf).Take(1))
        {
            json.WriteNumber("firstArchive", keys.Count + 1);
            keys.AddRange(mark.Archives.Select(archive => (RedisKey)archive));
        }

        var texts = new FailureTexts();
        json.WriteStartArray("reports");
        foreach (var report in request.Reports)
        {
            WriteReport(json, report, keys, texts);
        }

        json.WriteEndArray();
        texts.WriteTexts(json);
    }

    private static void WriteReport(Utf8JsonWriter json, RunReport report, List<RedisKey> keys, FailureTexts texts)
    {
        json.WriteStartObject();
        json.WriteString("run", report.Run.Id);
        json.WriteString("codes", report.Decisions.Zip(report.Run.Events, CodeOf).ToArray());
        WriteMarks(json, report, keys);
        json.WriteStartObject("details");
        for (var i = 0; i < report.Decisions.Length; i++)
        {
            if (report.Decisions[i] is not { Attempts: null, Failure: null })
            {
                WriteDetail(json, report.Run.Part, report.Run.Events[i], report.Decisions[i], texts);
            }
        }

        json.WriteEndObject();
        json.WriteEndObject();
    }

    private static void WriteDetail(Utf8JsonWriter json, StreamPart part, QueuedEvent entry, DeliveryDecision decision, FailureTexts texts)
    {
        json.WriteStartObject(entry.Id);
        if (decision.Outcome == EntryOutcome.DeadLettered && StreamFields.DeriveEventId(part.Key, entry.Id, entry.Fields) is { } eventId)
        {
            json.WriteString("eventId", eventId);
        }

        if (decision.Attempts is { } attempts)
        {
            json.WritePropertyName("attempts");
            attempts.WriteTo(json);
        }

        if (decision.Attempts?.GivenUp?.Cause is { } cause)
        {
            texts.WriteReference(json, "cause", cause);
        }

        if (decision.UnknownFormat is { } format)
        {
            json.WriteString("format", format.Key);
        }
        else if (decision.Failure is { } failure)
        {
            texts.WriteReference(json, "failure", failure);
        }

        if (decision.Delay > TimeSpan.Zero)
        {
            // If a handler pauses its group or tenant, its event waits for the same pause, so resuming releases both.
            var name = decision.Scope switch
            {
                RetryScope.Group => "groupHold",
                RetryScope.FairnessKey => "tenantHold",
                _ => "delay",
            };
            WriteTime(json, name, RetryPolicy.DelayWithJitter(decision));
        }

        json.WriteEndObject();
    }

    private ExchangeReply ReadReply(RedisResult result)
    {
        var reply = result.ToDictionary(StringComparer.Ordinal);
        StreamMetrics.CountQueued(
            part, group.Name, (long)reply["recovered"], (long)reply["retries"], (long)reply["skipped"]);
        List<EventRun> runs = [];
        var idsAndEntries = reply["runs"];
        for (var i = 0; i < idsAndEntries.Length; i += 2)
        {
            var events = new PackedEntries((byte[])idsAndEntries[i + 1]!).Read();
            runs.Add(new EventRun(group, part, (string)idsAndEntries[i]!, (long)reply["generation"], events));
        }

        if ((string?)reply["refusal"] is { Length: > 0 } refusal)
        {
            group.Failures.Report(part, "store dead letters", RedisFailure.OfReply(refusal), LogLevel.Warning);
        }

        var wait = (long)reply["wait"];
        var unreadable = Array.ConvertAll((RedisResult[])reply["formats"]!, ReadUnreadable);
        var readable = unreadable.Select(events => events.Format).Where(group.Routes.Knows).ToList();
        var canReadMore = !readable.TrueForAll(_readable.Contains);
        _readable = readable;
        return new ExchangeReply(runs, Lost: (string[])reply["lost"]!, HasMore: (bool)reply["hasMore"] || canReadMore)
        {
            HasCaughtUp = (bool)reply["hasCaughtUp"],
            IsIdle = (bool)reply["isIdle"],
            NextDue = wait < 0 ? null : TimeSpan.FromMilliseconds(Math.Min(wait, int.MaxValue)),
            Unreadable = unreadable,
            Paused = (string[])reply["paused"]!,
            Refused = (string[])reply["refused"]!,
        };

        static UnreadableEvents ReadUnreadable(RedisResult row)
            => new(EventFormat.Parse((string)row[0]!), Count: (long)row[1], IsExpired: (bool)row[2]);
    }
}
