using System.Diagnostics;
using System.Diagnostics.Metrics;
using AspireRedis.Coordination.Common;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Starts a <see cref="TransactionCall{T}"/> for each transaction, and reads records outside of transactions.</summary>
internal sealed partial class RedisStore(
    IStorage storage,
    ILeaseProvider leases,
    RecordTypes records,
    EventTypes events,
    ChannelTypes channels,
    TimeProvider clock,
    ILogger logger) : IRedisStore, IMarkStore
{
    private const int MaxPage = 1000;

    private static readonly TransactionOptions s_defaults = new();

    private static readonly Histogram<double> s_duration = CoordinationDiagnostics.Duration(
        "redis.transaction.duration", "Duration of transactions, including their waits, by outcome.");

    private static readonly Counter<long> s_conflicts = CoordinationDiagnostics.Meter.CreateCounter<long>(
        "redis.transaction.conflicts", "{run}", "Runs of a transaction's function that had to be repeated.");

    public IStorage Storage => storage;

    public RecordTypes Records => records;

    public EventTypes Events => events;

    public ChannelTypes Channels => channels;

    /// <summary>Gets the process of each record type that has one. A higher layer defines and adds the values.</summary>
    public Dictionary<RecordType, object> Processes { get; } = [];

    public TimeProvider Clock => clock;

    public TransactionQueue Queue { get; } = new(storage);

    public ILeaseProvider Leases => leases;

    public LeaseTelemetry Telemetry { get; } = new("lease", logger);

    public Task<TResult> TransactAsync<TResult>(
        Func<IRedisTransaction, Task<TResult>> transaction,
        TransactionOptions? options = null,
        CancellationToken cancellationToken = default)
    {
        TransactionFunction.Validate(transaction);
        var call = new TransactionCall<TResult>(this, transaction, options ?? s_defaults)
        {
            Work = UnitOfWork.Of(options ?? s_defaults),
        };
        return Start(call, options, cancellationToken);
    }

    public Task TransactAsync(
        Func<IRedisTransaction, Task> transaction,
        TransactionOptions? options = null,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(transaction);
        return TransactAsync<bool>(WithResultAsync, options, cancellationToken);

        async Task<bool> WithResultAsync(IRedisTransaction tx)
        {
            await transaction(tx).ConfigureAwait(false);
            return true;
        }
    }

    public Task WriteAsync(
        Action<IRedisTransaction> transaction,
        TransactionOptions? options = null,
        CancellationToken cancellationToken = default)
        => TransactAsync(TransactionFunction.From(transaction), options, cancellationToken);

    Task<T> IMarkStore.TransactAsync<T>(
        UnitOfWork? work,
        Func<IRawTransaction, Task<T>> function,
        TransactionOptions? options,
        CancellationToken cancellationToken)
    {
        if (options is { IsRepeatable: true })
        {
            throw new ArgumentException("A final commit happens once, so it cannot be repeatable.", nameof(options));
        }

        var call = new TransactionCall<T>(this, function, options ?? s_defaults)
        {
            Work = work,
            UsesMarks = true,
        };
        return Start(call, options, cancellationToken);
    }

    async Task<ReadOnlyMemory<byte>?> IMarkStore.PeekAsync(string key, CancellationToken cancellationToken)
    {
        var stored = await storage.ReadAsync(key, cancellationToken).ConfigureAwait(false);
        return stored.Value;
    }

    ValueTask IMarkStore.EnsureAsync(PartitionLayout layout, bool store, CancellationToken cancellationToken)
        => storage.EnsureAsync(layout, store, cancellationToken);

    public Task<T?> GetAsync<T>(string id, CancellationToken cancellationToken = default)
        where T : class
    {
        if (FunctionScope.IsInside)
        {
            throw new InvalidOperationException(
                "A transaction would not notice a change of this record. Read it with the transaction's own "
                + "GetAsync, or before the transaction.");
        }

        return ReadAsync<T>(id, cancellationToken);
    }

    private async Task<T?> ReadAsync<T>(string id, CancellationToken cancellationToken)
        where T : class
    {
        var type = records.Of<T>();
        var key = type.KeyOf(id);
        var stored = await storage.ReadAsync(key, cancellationToken).ConfigureAwait(false);
        await storage.EnsureAsync(type.Layout, store: false, cancellationToken).ConfigureAwait(false);
        var record = StoredRecord.Parse(key, stored.Value);
        if (type.NeedsReplay(record))
        {
            record = await ReplayAsync(type, id, cancellationToken).ConfigureAwait(false);
        }

        return type.Read<T>(key, record);
    }

    public ValueTask<Durability> GetDefaultDurabilityAsync(CancellationToken cancellationToken = default)
        => storage.DefaultDurabilityAsync(cancellationToken);

    private static Task<T> Start<T>(
        TransactionCall<T> call,
        TransactionOptions? options,
        CancellationToken cancellationToken)
    {
        options?.Validate();
        if (FunctionScope.IsInside)
        {
            throw new InvalidOperationException(
                "A transaction's function may run again, so it cannot start another transaction or use "
                + "IEventPublisher. Use the methods of its IRedisTransaction instead.");
        }

        return RunAsync(call, cancellationToken);
    }

    private static async Task<T> RunAsync<T>(TransactionCall<T> call, CancellationToken cancellationToken)
    {
        // Without a parent, each transaction of a background loop would start its own trace.
        using var span = CommandSpan.IsWanted
            ? CoordinationDiagnostics.ActivitySource.StartActivity("transaction")
            : null;
        var start = Stopwatch.GetTimestamp();
        var outcome = "failed";
        try
        {
            var result = await call.RunAsync(cancellationToken).ConfigureAwait(false);
            outcome = "committed";
            return result;
        }
        catch (Exception e) when (e is not OperationCanceledException)
        {
            span.Fail(e);
            throw;
        }
        finally
        {
            if (span is not null)
            {
                Describe(call, span);
            }

            s_conflicts.Add(Math.Max(0, call.Runs - 1));
            s_duration.Record(
                Stopwatch.GetElapsedTime(start).TotalSeconds,
                new KeyValuePair<string, object?>("redis.transaction.outcome", outcome));
        }
    }

    private static void Describe<T>(TransactionCall<T> call, Activity span)
    {
        span.DisplayName = SpanNameOf(call.LastRun, call.UsesMarks);
        span.SetTag("redis.transaction.runs", call.Runs);
        if (call.NamedLocks.Length > 0)
        {
            span.DisplayName = $"transaction under {LeaseKeys.Family(call.NamedLocks[0]) ?? "a lock"}";
            span.SetTag("redis.transaction.locks", string.Join(' ', call.NamedLocks));
        }
    }

    /// <summary>Names a transaction after its record types. Without records, uses the types of its events instead.</summary>
    private static string SpanNameOf(Transaction? run, bool usesMarks)
    {
        if (run is null)
        {
            return "transaction";
        }

        var names = new SortedSet<string>(run.Commit.Records.Select(RecordType.NameIn), StringComparer.Ordinal);
        if (names.Count == 0)
        {
            names.UnionWith(run.Layouts.Select(layout => layout.Name));
        }

        if (names.Count == 0 && usesMarks)
        {
            names.Add("marks");
        }

        return $"transaction {string.Join(", ", names)}".TrimEnd();
    }
}
