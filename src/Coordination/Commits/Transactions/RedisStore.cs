using AspireRedis.Coordination.Common;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Starts a <see cref="TransactionCall{T}"/> for each transaction, and reads records outside of transactions.</summary>
internal sealed partial class RedisStore : IRedisStore
{
    private const int MaxPage = 1000;

    private static readonly RedisTransactionOptions s_defaults = new();

    private readonly ILogger _logger;

    public RedisStore(
        IStorage storage,
        ILeaseProvider leases,
        RecordTypes records,
        EventTypes events,
        ChannelTypes channels,
        IEnumerable<StoreExtensionFactory> extensions,
        TimeProvider clock,
        ILogger logger)
    {
        _logger = logger;
        Storage = storage;
        Leases = leases;
        Records = records;
        Events = events;
        Channels = channels;
        Clock = clock;
        Queue = new TransactionQueue(storage);
        Replays = new HistoryReplays(storage, events);
        Telemetry = new LeaseTelemetry("lease", logger);
        Extensions = [.. extensions.Select(create => create(this))];
    }

    public IStorage Storage { get; }

    public RecordTypes Records { get; }

    public EventTypes Events { get; }

    public ChannelTypes Channels { get; }

    public IReadOnlyList<object> Extensions { get; }

    public required ServiceName Service { get; init; }

    /// <summary>Gets the names of the records and events that this service shares with others on purpose.</summary>
    public required IReadOnlySet<string> SharedNames { get; init; }

    public NameOwners Owners => field ?? LazyInitializer.EnsureInitialized(ref field, () => new NameOwners(this, SharedNames));

    public WrittenTypes Written { get; } = new();

    public OutgoingHeaders Headers { get; init; } = new(() => []);

    public TimeProvider Clock { get; }

    public TransactionQueue Queue { get; }

    public HistoryReplays Replays { get; }

    public ILeaseProvider Leases { get; }

    public LeaseTelemetry Telemetry { get; }

    public T Extension<T>() => Extensions.OfType<T>().First();

    public Task<TResult> TransactAsync<TResult>(
        Func<IRedisTransaction, Task<TResult>> transaction,
        RedisTransactionOptions? options = null,
        CancellationToken cancellationToken = default)
    {
        TransactionFunction.Validate(transaction);
        return RunAsync(transaction, options, cancellationToken);
    }

    public Task TransactAsync(
        Func<IRedisTransaction, Task> transaction,
        RedisTransactionOptions? options = null,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(transaction);
        return RunAsync(transaction, options, cancellationToken);
    }

    public Task WriteAsync(
        Action<IRedisTransaction> transaction,
        RedisTransactionOptions? options = null,
        CancellationToken cancellationToken = default)
        => TransactAsync(TransactionFunction.From(transaction), options, cancellationToken);

    /// <summary>Does the same as <c>TransactAsync</c>, for a function that also uses the library's own operations.</summary>
    public Task<T> RunAsync<T>(Func<Transaction, Task<T>> function, RedisTransactionOptions? options, CancellationToken cancellationToken)
    {
        options ??= s_defaults;
        var kind = options.IsRepeatable ? CommitKind.Repeatable : CommitKind.Plain;
        return StartAsync(function, options, UnitOfWork.Of(kind), kind, cancellationToken);
    }

    /// <inheritdoc cref="RunAsync{T}"/>
    public Task RunAsync(Func<Transaction, Task> function, RedisTransactionOptions? options, CancellationToken cancellationToken)
        => RunAsync(WithResult(function), options, cancellationToken);

    /// <inheritdoc cref="CommitKind.System"/>
    public Task<T> RunSystemAsync<T>(
        Func<Transaction, Task<T>> function,
        RedisTransactionOptions? options,
        CancellationToken cancellationToken)
        => StartAsync(function, options ?? s_defaults, work: null, CommitKind.System, cancellationToken);

    /// <inheritdoc cref="CommitKind.System"/>
    public Task RunSystemAsync(Func<Transaction, Task> function, RedisTransactionOptions? options, CancellationToken cancellationToken)
        => RunSystemAsync(WithResult(function), options, cancellationToken);

    /// <inheritdoc cref="CommitKind.Final"/>
    public Task<T> RunFinalAsync<T>(
        UnitOfWork work,
        Func<Transaction, Task<T>> function,
        RedisTransactionOptions? options,
        CancellationToken cancellationToken)
    {
        if (options is { IsRepeatable: true })
        {
            throw new ArgumentException("A final commit happens once, so it cannot be repeatable.", nameof(options));
        }

        return StartAsync(function, options ?? s_defaults, work, CommitKind.Final, cancellationToken);
    }

    public async Task<T?> GetAsync<T>(RecordId id, CancellationToken cancellationToken = default)
        where T : class
    {
        ThrowIfInsideFunction();
        var type = Records.Of<T>();
        var reading = type.Policy is IReadGuard guard
            ? guard.ReadAsync(this, type, [type.TagOf(id.Text)], ReadAsync, cancellationToken)
            : ReadAsync();
        return type.Read<T>(type.KeyOf(id.Text), await reading.ConfigureAwait(false));

        Task<StoredRecord?> ReadAsync() => ReadRecordAsync(type, id.Text, cancellationToken);
    }

    public async Task<IReadOnlyList<T?>> GetManyAsync<T>(IEnumerable<string> ids, CancellationToken cancellationToken = default)
        where T : class
    {
        ArgumentNullException.ThrowIfNull(ids);
        ThrowIfInsideFunction();
        var type = Records.Of<T>();
        var all = ids.ToList();
        var tags = all.Select(type.TagOf).Distinct().ToList();
        if (tags is [])
        {
            return [];
        }

        var reading = type.Policy is IReadGuard guard ? guard.ReadAsync(this, type, tags, ReadAllAsync, cancellationToken) : ReadAllAsync();
        return await reading.ConfigureAwait(false);

        Task<List<T?>> ReadAllAsync() => new RecordBatches(Storage, type, cancellationToken).SelectAsync(all, ReadAsync);

        async Task<T?> ReadAsync(RecordRead read)
            => type.Read<T>(read.Key, await CompleteReadAsync(type, read, cancellationToken).ConfigureAwait(false));
    }

    public Task CatchUpAsync<T>(RecordId id, CancellationToken cancellationToken = default)
        where T : class
    {
        ThrowIfInsideFunction();
        return Extension<IHistoryFollower>().CatchUpAsync(typeof(T), id.Text, cancellationToken);
    }

    public ValueTask<Durability> GetDefaultDurabilityAsync(CancellationToken cancellationToken = default)
        => Storage.DefaultDurabilityAsync(cancellationToken);

    private static Func<Transaction, Task<bool>> WithResult(Func<Transaction, Task> function) => async tx =>
    {
        tx.HasResult = false;
        await function(tx).ConfigureAwait(false);
        return true;
    };

    private Task<T> StartAsync<T>(
        Func<Transaction, Task<T>> function,
        RedisTransactionOptions options,
        UnitOfWork? work,
        CommitKind kind,
        CancellationToken cancellationToken)
    {
        options.Validate();
        if (KeyTransaction.IsInsideFunction)
        {
            throw Misuse.Create(
                "A transaction's function may run again, so it cannot start another transaction or use "
                + "IEventPublisher. Use the methods of its IRedisTransaction instead.");
        }

        return new TransactionCall<T>(this, function, options, work, kind, cancellationToken).RunAsync();
    }
}
