using System.Threading.Channels;
using AspireRedis.Coordination;
using Microsoft.EntityFrameworkCore;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace AspireRedis.EntityFrameworkCore;

/// <summary>The settings, queries and wake-up signals of one outbox in this process. Safe for concurrent use.</summary>
/// <remarks>
/// It resolves services on first use, because EF Core's migration tools create a context without Redis.
/// </remarks>
internal abstract class Outbox(string name, OutboxOptions options, string connectionName, IServiceProvider services)
    : IOutbox, IHealthCheck
{
    private volatile bool _hasRelay;

    public string Name => name;

    public OutboxOptions Options => options;

    public RedisStore Store => field ??= services.Deployment(connectionName).Store;

    public IChannels Channels => services.Deployment(connectionName).Backend.Channels;

    public long Now => Store.Clock.GetUtcNow().ToUnixTimeMilliseconds();

    /// <summary>Gets the signal that wakes the relay of this process.</summary>
    public Channel<bool> LocalWakeUps { get; } = CreateSignal();

    /// <summary>Gets the signal that makes this process wake the relay in another process.</summary>
    public Channel<bool> RemoteWakeUps { get; } = CreateSignal();

    /// <summary>Gets or sets a value indicating whether this process runs the relay.</summary>
    public bool HasRelay
    {
        get => _hasRelay;
        set => _hasRelay = value;
    }

    protected abstract Type ContextType { get; }

    public void WakeRelay() => (HasRelay ? LocalWakeUps : RemoteWakeUps).Writer.TryWrite(true);

    /// <summary>
    /// Creates the row for one publish, schedule or cancel call. The call runs in a Redis transaction that is never
    /// sent, so it is validated and serialized as usual.
    /// </summary>
    /// <param name="write">The function that makes the call.</param>
    /// <param name="published">The event that the function publishes; null for a timer.</param>
    public OutboxEvent CreateRow(Action<IRedisTransaction> write, object? published)
    {
        var transaction = new Transaction(Store, new Commit(), new ReadCache(_ => throw new NotSupportedException()));
        write(transaction);
        transaction.EndSpans(isSent: true);

        var change = transaction.Commit.Changes[0];
        var content = StoredChange.From(change, transaction.Layouts[0]);
        var key = published is null
            ? content.Timer
            : Store.Events.Of(published.GetType()).OrderingKeyOf?.Invoke(published);
        return new OutboxEvent
        {
            Outbox = name,
            Stream = change.Key,
            KeyHash = key is null ? null : OutboxEvent.Hash(change.Key, key),
            Content = content.ToJson(),
            CreatedAt = Now,
        };
    }

    /// <summary>Runs work with a new context.</summary>
    public async Task<T> UseAsync<T>(Func<DbContext, Task<T>> work)
    {
        // Otherwise, a fake clock would run a SQLite query inside each timer tick, and skipping a week would take
        // minutes.
        await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        var scope = services.CreateAsyncScope();
        await using var disposal = scope.ConfigureAwait(false);
        return await work((DbContext)scope.ServiceProvider.GetRequiredService(ContextType)).ConfigureAwait(false);
    }

    /// <summary>
    /// Returns the rows to publish now. Skips a failed row, and all rows with its key, until its retry is due.
    /// </summary>
    public IQueryable<OutboxEvent> DueRows(DbContext database)
    {
        var now = Now;
        var rows = database.Set<OutboxEvent>().AsNoTracking().Where(row => row.Outbox == Name);
        return rows
            .Where(row => row.RetryAt == null || row.RetryAt <= now)
            .Where(row => !rows.Any(failed => failed.RetryAt > now && failed.KeyHash == (row.KeyHash ?? 0)));
    }

    public Task<bool> HasDueEventsAsync(CancellationToken cancellationToken)
        => UseAsync(database => DueRows(database).AnyAsync(cancellationToken));

    public Task<bool> HasHandledAsync(string deliveryId, CancellationToken cancellationToken)
    {
        var id = InboxMark.IdOf(deliveryId);
        return UseAsync(database => database.Set<InboxMark>().AnyAsync(mark => mark.Id == id, cancellationToken));
    }

    /// <summary>
    /// Examines the rows of all outboxes, so that rows left behind by a renamed outbox are reported too.
    /// </summary>
    public Task<OutboxStatus> ReadStatusAsync(CancellationToken cancellationToken) => UseAsync(async database =>
    {
        var rows = database.Set<OutboxEvent>();
        var failed = await rows.CountAsync(row => row.RetryAt != null, cancellationToken).ConfigureAwait(false);
        var oldest = await rows.OrderBy(row => row.Id).Select(row => (long?)row.CreatedAt)
            .FirstOrDefaultAsync(cancellationToken).ConfigureAwait(false);
        var lag = Now - oldest ?? 0;
        return new OutboxStatus(TimeSpan.FromMilliseconds(Math.Max(0, lag)), failed);
    });

    public async Task<HealthCheckResult> CheckHealthAsync(
        HealthCheckContext context, CancellationToken cancellationToken = default)
    {
        var status = await ReadStatusAsync(cancellationToken).ConfigureAwait(false);
        if (status.Failed > 0)
        {
            return HealthCheckResult.Degraded(
                $"Events that cannot be published: {status.Failed}. See the column Error of the outbox '{name}'.");
        }

        return status.Lag > options.MaxLag
            ? HealthCheckResult.Degraded($"The oldest event of the outbox '{name}' has waited for {status.Lag}.")
            : HealthCheckResult.Healthy();
    }

    private static Channel<bool> CreateSignal()
        => Channel.CreateBounded<bool>(new BoundedChannelOptions(1) { FullMode = BoundedChannelFullMode.DropWrite });
}

/// <summary>The outbox of one type of context.</summary>
internal sealed class Outbox<TContext>(string name, OutboxOptions options, string connectionName, IServiceProvider services)
    : Outbox(name, options, connectionName, services)
    where TContext : DbContext
{
    protected override Type ContextType => typeof(TContext);
}

/// <summary>The age of the oldest row, and the number of rows that have failed.</summary>
internal sealed record OutboxStatus(TimeSpan Lag, int Failed);

/// <summary>The channel message that announces a commit to the relay.</summary>
internal sealed record OutboxWake(string Name);
