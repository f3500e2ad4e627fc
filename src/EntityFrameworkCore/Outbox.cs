using System.Collections.Concurrent;
using System.Threading.Channels;
using AspireRedis.Coordination;
using Microsoft.EntityFrameworkCore;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace AspireRedis.EntityFrameworkCore;

/// <summary>The settings, queries and wake-up signals of one outbox in this instance. Safe for concurrent use.</summary>
/// <remarks>
/// It resolves services on first use, because EF Core's migration tools create a context without Redis.
/// </remarks>
internal abstract class Outbox(string name, OutboxOptions options, string connectionName, IServiceProvider services)
    : IOutbox
{
    private const long LogIntervalMilliseconds = 60_000;

    private static readonly AsyncLocal<bool> s_isInOwnWork = new();

    private readonly ConcurrentDictionary<(string Stream, Partitions? Partitions, bool UsesNameAsKey), PartitionLayout> _layouts = new();
    private readonly Dictionary<string, long> _nextLogTimes = [];

    /// <summary>Gets a value indicating whether the calling code is inside <see cref="UseAsync"/> or <see cref="BorrowAsync"/>.</summary>
    public static bool IsInOwnWork => s_isInOwnWork.Value;

    public string Name => name;

    public OutboxOptions Options => options;

    public ILogger Logger { get; } = services.GetRequiredService<ILogger<Outbox>>();

    public RedisStore Store => field ??= services.Deployment(connectionName).Store;

    public IChannels Channels => services.Deployment(connectionName).Backend.Channels;

    public long Now => Store.Clock.GetUtcNow().ToUnixTimeMilliseconds();

    /// <summary>Gets the signal that wakes the relay of this instance.</summary>
    public Channel<bool> LocalWakeUps { get; } = CreateSignal();

    /// <summary>Gets the signal that makes this instance wake the relay in another instance.</summary>
    public Channel<bool> RemoteWakeUps { get; } = CreateSignal();

    /// <summary>Gets or sets a value indicating whether this instance runs the relay.</summary>
    public bool HasRelay { get; set; }

    /// <summary>Gets the batches whose outcomes are not in the database yet. Only the relay uses this list.</summary>
    public List<RelayBatch> Batches { get; } = [];

    /// <summary>Gets the rows of each stream that Redis still notes, but the database has deleted. Only the relay uses them.</summary>
    public Dictionary<string, HashSet<RelayedRow>> DeletedRows { get; } = [];

    public Inbox Inbox => field ??= new Inbox(this);

    public RelayedTable Table => field ??= new RelayedTable(this);

    public LostEvents LostEvents => LazyInitializer.EnsureInitialized(ref field, () => new LostEvents(this));

    public abstract Type ContextType { get; }

    public string? TakeLoss() => LostEvents.Take();

    public void WakeRelay() => (HasRelay ? LocalWakeUps : RemoteWakeUps).Writer.TryWrite(true);

    /// <summary>
    /// Creates the row for one publish, schedule or cancel call. The call runs in a Redis transaction that is never
    /// sent, so it is validated and serialized as usual.
    /// </summary>
    /// <param name="write">The function that makes the call.</param>
    /// <param name="published">The event that the function publishes; null if it publishes none.</param>
    /// <param name="sagaId">The id of the instance that the function starts, signals or cancels; null if there is none.</param>
    /// <param name="isRepeatable">true if the caller may make the same call again.</param>
    public OutboxEvent CreateRow(Action<IRedisTransaction> write, object? published, string? sagaId, bool isRepeatable)
    {
        var commit = new Commit { Kind = isRepeatable ? CommitKind.Repeatable : CommitKind.Plain };
        var transaction = new Transaction(Store, commit, new ReadCache(Store.Storage));
        write(transaction);
        transaction.EndSpans(isSent: true);

        var change = commit.Changes[0];
        var content = StoredChange.From(commit);
        var key = published is null
            ? content.Timer ?? sagaId
            : Store.Events.Of(published.GetType()).OrderingKeyOf?.Invoke(published);
        return new OutboxEvent
        {
            Outbox = name,
            Stream = change.Key,
            KeyHash = key is null ? null : OutboxEvent.Hash(change.Key, key),
            Content = content.ToJson(),
            EnqueuedAt = Now,
        };
    }

    public PartitionLayout LayoutOf(StoredChange content)
    {
        return _layouts.GetOrAdd((content.Stream, content.Partitions, content.UsesNameAsKey), _ =>
        {
            var known = Store.Events.StreamOf(content.Stream).Layout;
            var stored = PartitionLayout.OfStream(content.Stream, content.Partitions, content.UsesNameAsKey);
            return known.Text == stored.Text ? known : stored;
        });
    }

    /// <summary>Logs a problem of the relay. Repetitions within a minute are logged at Debug level.</summary>
    public void LogFailure(LogLevel level, Exception failure, string problem)
    {
        lock (_nextLogTimes)
        {
            if (Now < _nextLogTimes.GetValueOrDefault(problem))
            {
                level = LogLevel.Debug;
            }
            else
            {
                _nextLogTimes[problem] = Now + LogIntervalMilliseconds;
            }
        }

        Logger.Log(level, failure, "The relay of the outbox {Outbox} {Problem}. It retries.", name, problem);
    }

    /// <summary>Runs work with a new context, for at most <see cref="OutboxOptions.DatabaseTimeout"/>.</summary>
    public Task<T> UseAsync<T>(Func<DbContext, CancellationToken, Task<T>> work, CancellationToken cancellationToken)
    {
        // SQLite blocks the calling thread, and a driver that cannot reach its server is slow to honour a cancellation.
        return Task.Run(RunAsync, cancellationToken).WaitAsync(options.DatabaseTimeout, CancellationToken.None);

        async Task<T> RunAsync()
        {
            s_isInOwnWork.Value = true;
            using var timeout = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
            timeout.CancelAfter(options.DatabaseTimeout);
            var scope = services.CreateAsyncScope();
            await using var disposal = scope.ConfigureAwait(false);
            var database = (DbContext)scope.ServiceProvider.GetRequiredService(ContextType);
            if (database.Database.CurrentTransaction is not null)
            {
                throw new InvalidOperationException(
                    $"A new {ContextType.Name} already has a transaction, which would undo the work of the outbox's relay. "
                    + "Begin the transaction where you use the context, not in its constructor or registration.");
            }

            return await work(database, timeout.Token).ConfigureAwait(false);
        }
    }

    /// <summary>Runs work with a context of the application, and cancels it after <see cref="OutboxOptions.DatabaseTimeout"/>.</summary>
    /// <remarks>It waits for the end of cancelled work, because the application may use the context again.</remarks>
    public async Task<T> BorrowAsync<T>(DbContext database, Func<DbContext, CancellationToken, Task<T>> work, CancellationToken token)
    {
        s_isInOwnWork.Value = true;
        using var timeout = CancellationTokenSource.CreateLinkedTokenSource(token);
        timeout.CancelAfter(options.DatabaseTimeout);
        return await work(database, timeout.Token).ConfigureAwait(false);
    }

    public Task<bool> HasDueEventsAsync(CancellationToken cancellationToken) => UseAsync(
        (database, token) => database.NewRows(name).Concat(database.DueRetries(name, Now)).AnyAsync(token),
        cancellationToken);

    private static Channel<bool> CreateSignal()
        => Channel.CreateBounded<bool>(new BoundedChannelOptions(1) { FullMode = BoundedChannelFullMode.DropWrite });
}

/// <summary>The outbox of one type of context.</summary>
internal sealed class Outbox<TContext>(string name, OutboxOptions options, string connectionName, IServiceProvider services)
    : Outbox(name, options, connectionName, services)
    where TContext : DbContext
{
    public override Type ContextType => typeof(TContext);
}

/// <summary>The channel message that announces a commit to the relay.</summary>
[RedisName("outbox-wake")]
internal sealed record OutboxWake(string Name);
