using AspireRedis.Coordination.Queue;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Applies the histories of some records to the rows, and blocks each record whose next event fails.</summary>
/// <remarks>
/// Any caller may do this for any record at any time: the consumer group, a build, or <see cref="IRedisStore.CatchUpAsync"/>. A blocked
/// record holds up neither the queue nor other records, because its position stores the error. <see cref="BlockedRecords"/> retries it.
/// </remarks>
internal sealed class Projector(Projection projection, ProjectionSource source, BuildPass pass)
{
    private const int EventsPerRound = 1000;
    private const int BytesPerRound = FieldRequest.DefaultMaxBytes;
    private const int MaxErrorLength = 500;

    // During a rolling update, a newer instance soon applies an event that this one cannot read.
    private static readonly TimeSpan s_waitForNewerInstance = TimeSpan.FromSeconds(30);

    private readonly SliceReader _reader = new(projection, source, pass);

    /// <summary>Does the same as <see cref="ApplyAsync"/> for the current build.</summary>
    /// <remarks>Does nothing if no build accepts changes yet, because the coming scan will read these histories.</remarks>
    /// <exception cref="InvalidOperationException">Other code has built the rows.</exception>
    public static async Task<List<InvalidDataException>> CatchUpAsync(
        Projection projection,
        ProjectionSource source,
        List<SourceRecord> records,
        bool evenIfFull,
        CancellationToken cancellationToken)
    {
        var build = await projection.Builds.ReadReliablyAsync(cancellationToken).ConfigureAwait(false);
        projection.ThrowIfOutdated(build);
        if (build is not { AcceptsChanges: true })
        {
            return [];
        }

        try
        {
            var projector = new Projector(projection, source, new BuildPass(build, evenIfFull, cancellationToken));
            return await projector.ApplyAsync(records).ConfigureAwait(false);
        }
        catch (BuildChangedException)
        {
            return [];
        }
    }

    /// <summary>Logs that shared rows lack some events of a deleted record, unless their number is 0 or less.</summary>
    public static void WarnOfLostEvents(Projection projection, ProjectionSource source, long count)
    {
        if (count > 0)
        {
            projection.FailureLogger.LogWarning(
                "A '{Record}' was deleted before the projection {Projection} had applied its last {Count} events. They no longer count. "
                + "A deleted history is kept for an hour, and only for the builds that had begun.",
                source.Type.Name, projection.Rows.Name, count);
        }
    }

    /// <summary>Applies at least the events that the records have now, and returns the failure of each record that is blocked.</summary>
    /// <exception cref="BuildChangedException">The build has been replaced or removed.</exception>
    public async Task<List<InvalidDataException>> ApplyAsync(List<SourceRecord> records)
    {
        await projection.Store.Storage.EnsureAsync(source.Type.Layout, store: false, pass.CancellationToken).ConfigureAwait(false);
        var limit = new ReadLimit(EventsPerRound, BytesPerRound);
        return await ApplyOrBlockAsync([.. records.DistinctBy(record => record.Name.Hash)], limit).ConfigureAwait(false);
    }

    /// <summary>After a failure, tries single records, and then fewer and fewer events, until it has found the one that fails.</summary>
    private async Task<List<InvalidDataException>> ApplyOrBlockAsync(List<SourceRecord> records, ReadLimit limit)
    {
        try
        {
            await ApplyInRoundsAsync(records, limit).ConfigureAwait(false);
            return [];
        }
        catch (Exception e) when (MayDependOnEvents(e) && records.Count > 1)
        {
            var share = limit with { Bytes = limit.Bytes / records.Count };
            var attempts = records.Select(record => ApplyOrBlockAsync([record], share));
            var failures = await Task.WhenAll(attempts).ConfigureAwait(false);
            return [.. failures.SelectMany(ofRecord => ofRecord)];
        }
        catch (Exception e) when (MayDependOnEvents(e) && limit.Events > 1)
        {
            return await ApplyOrBlockAsync(records, limit with { Events = limit.Events / 10 }).ConfigureAwait(false);
        }
        catch (Exception e) when (MayDependOnEvents(e) && e is not CoordinationException { IsTransient: true })
        {
            return [await BlockAsync(records[0], e).ConfigureAwait(false)];
        }
    }

    private bool MayDependOnEvents(Exception failure)
    {
        if (failure is BuildChangedException || pass.CancellationToken.IsCancellationRequested)
        {
            return false;
        }

        return failure is InvalidDataException || !RedisFailure.IsOutage(failure);
    }

    private async Task ApplyInRoundsAsync(List<SourceRecord> records, ReadLimit limit)
    {
        // Each goal is the length of a history when it was first read. Otherwise, a busy record could keep this call running.
        var goals = records.ToDictionary(record => record, _ => long.MaxValue);

        // Fewer records get larger shares of the bytes.
        var recordsPerRound = records.Count;
        while (goals.Count > 0 && recordsPerRound > 0)
        {
            List<SourceRecord> round = [.. goals.Keys.Take(recordsPerRound)];
            if (!await TryApplyRoundAsync(round, limit, goals).ConfigureAwait(false))
            {
                recordsPerRound = round.Count / 2;
            }
        }

        while (goals.Count > 0)
        {
            await ApplyLargeEventAsync(goals.Keys.First(), limit, goals).ConfigureAwait(false);
        }
    }

    /// <summary>Applies at least one event of a record, whatever its size.</summary>
    private async Task ApplyLargeEventAsync(SourceRecord record, ReadLimit limit, Dictionary<SourceRecord, long> goals)
    {
        await projection.LargeEventTurn.WaitAsync(pass.CancellationToken).ConfigureAwait(false);
        try
        {
            await TryApplyRoundAsync([record], limit with { Bytes = BytesPerRound, MinEvents = 1 }, goals).ConfigureAwait(false);
        }
        finally
        {
            projection.LargeEventTurn.Release();
        }
    }

    /// <summary>Applies the next slices of each record, and removes the goals that are reached.</summary>
    /// <returns>false if the next event of a record has exceeded its share of the limit.</returns>
    private async Task<bool> TryApplyRoundAsync(List<SourceRecord> records, ReadLimit limit, Dictionary<SourceRecord, long> goals)
    {
        var slices = await _reader.ReadAsync(records, limit).ConfigureAwait(false);
        foreach (var slice in slices)
        {
            goals[slice.Start.Record] = Math.Min(goals[slice.Start.Record], slice.Length);
        }

        var fitting = slices.FindAll(slice => !slice.IsNextEventTooLarge);
        if (source.HasSharedRows)
        {
            await projection.Writer.ExpireCountsAsync(pass, fitting).ConfigureAwait(false);
        }

        foreach (var slice in await projection.Writer.WriteAsync(pass, fitting).ConfigureAwait(false))
        {
            WarnOfLostEvents(projection, source, slice.LostEvents);
            if (goals.TryGetValue(slice.Start.Record, out var goal) && slice.End.Count >= goal)
            {
                goals.Remove(slice.Start.Record);
            }
        }

        return fitting.Count == slices.Count;
    }

    /// <summary>Stores the failure in the record's position.</summary>
    private async Task<InvalidDataException> BlockAsync(SourceRecord record, Exception cause)
    {
        while (true)
        {
            var start = await _reader.ReadStartAsync(record).ConfigureAwait(false);
            if (start.Id is null)
            {
                // The page shows this message, and cannot look up the hidden values of a deleted record.
                var summary = BlockingRecord.Summarize(cause);
                throw new InvalidDataException($"The deletion of a '{source.Type.Name}' cannot be applied. {summary}", cause);
            }

            var position = start.Position ?? new HistoryPosition { LastDeletion = HistoryPosition.NoDeletion };
            if (position.Id is null)
            {
                position = position with { Count = 0, Id = start.Id };
            }

            var heading = $"Event {position.Count + 1} of '{source.Type.KeyOf(start.Id)}' cannot be applied.";
            var failure = FailureOf(heading, cause, position.Failure);
            var blocked = new HistorySlice(start, position with { Failure = failure }, Length: 0, Evidence: default);
            if (await projection.Writer.WriteAsync(pass, [blocked]).ConfigureAwait(false) is [])
            {
                continue;
            }

            if (failure != position.Failure && failure.QuietUntil is null)
            {
                projection.FailureLogger.LogWarning(
                    cause, "The projection {Projection} is blocked: {Reason}", projection.Rows.Name, failure.Text);
            }

            return new InvalidDataException($"The projection '{projection.Rows.Name}' is blocked: {heading} {cause.Message}", cause);
        }
    }

    private EventFailure FailureOf(string heading, Exception cause, EventFailure? earlier)
    {
        var failure = new EventFailure(FailureText.Shorten($"{heading} {cause.Message}", MaxErrorLength))
        {
            Summary = FailureText.Shorten($"{heading} {BlockingRecord.Summarize(cause)}", MaxErrorLength),
            RecordName = source.Type.Name,
        };
        if (cause.InnerException is not StreamDecodeException { UnknownFormat: not null })
        {
            return failure;
        }

        if (earlier?.Text == failure.Text)
        {
            return earlier;
        }

        return failure with { QuietUntil = projection.Store.Clock.GetUtcNow() + s_waitForNewerInstance };
    }
}
