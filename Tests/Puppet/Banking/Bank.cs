using AspireRedis.Coordination;
using AspireRedis.LocalServers;
using AspireRedis.Puppet.Contending;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Puppet.Banking;

/// <summary>An instance of an application that moves money. It records each transaction in a history. Safe for concurrent use.</summary>
public sealed class Bank(IHost host, HistoryLog log) : IAsyncDisposable
{
    public const int Accounts = 8;

    /// <summary>The balance of an account that has no record yet.</summary>
    public const long OpeningBalance = 1000;

    public const string Stream = "events:booked:{default}";

    public IHost Host => host;

    public IRedisStore Store { get; } = host.Services.GetRequiredService<IRedisStore>();

    public static async Task<Bank> StartAsync(string connectionString, StorageDefect defect, HistoryLog log)
    {
        var builder = Microsoft.Extensions.Hosting.Host.CreateEmptyApplicationBuilder(null);
        builder.Configuration["ConnectionStrings:redis"] = connectionString;
        var redis = builder.Services.AddRedisCoordinationCore().Configure(options => options.ApplicationName = "Puppet");
        redis.AddHandler<Booked, StatementHandler>("statements", group =>
        {
            // Other instances take over the events of a suspended one, which then handles them a second time.
            group.MinIdle = TimeSpan.FromSeconds(1);
            (group.MaxDeliveries, group.MaxRetryDelay) = (int.MaxValue, group.RetryDelay);
        });
        if (defect != StorageDefect.None)
        {
            builder.Services.Decorate<IStorage>(inner => new BrokenStorage(inner, defect));
        }
        var host = builder.Build();
        await host.StartAsync();
        return new Bank(host, log);
    }

    /// <summary>Moves an amount, and publishes two events. Its result in the history is the two new balances.</summary>
    public Task<HistoryEventKind> TransferAsync(int from, int to, long amount, BankCall call) => RunAsync("transfer", call, async (tx, id) =>
    {
        var source = await BookAsync(tx, id, from, -amount);
        await call.AfterFirstRead();
        var target = await BookAsync(tx, id, to, amount);
        // Throws only after the writes, which the library must then discard.
        return source < 0 ? throw new OverdrawnException() : [source, target];
    });

    /// <summary>Reads all accounts, and writes nothing. Its result in the history is all balances.</summary>
    public Task<HistoryEventKind> AuditAsync(BankCall call) => RunAsync("audit", call, async (tx, _) =>
    {
        var first = await BalanceAsync(tx, 0);
        await call.AfterFirstRead();
        return [first, .. await Task.WhenAll(Enumerable.Range(1, Accounts - 1).Select(account => BalanceAsync(tx, account)))];
    });

    public async ValueTask DisposeAsync()
    {
        await host.StopAsync();
        await ((IAsyncDisposable)host).DisposeAsync();
    }

    private static async Task<long> BalanceAsync(IRedisTransaction tx, int account)
        => (await tx.GetAsync<Account>($"{account}"))?.Balance ?? OpeningBalance;

    private static async Task<long> BookAsync(IRedisTransaction tx, string transfer, int account, long amount)
    {
        var balance = await BalanceAsync(tx, account) + amount;
        tx.Set($"{account}", new Account(balance));
        tx.Publish(new Booked(transfer, account, amount, balance));
        return balance;
    }

    private async Task<HistoryEventKind> RunAsync(string operation, BankCall call, Func<IRedisTransaction, string, Task<long[]>> function)
    {
        var entry = new HistoryEvent(HistoryLog.Now, HistoryEventKind.Invoked) { Attempt = $"{Guid.NewGuid():N}", Resource = operation };
        log.Write(entry);
        try
        {
            var balances = await Store.TransactAsync(tx => function(tx, entry.Attempt), new() { Timeout = call.Timeout }, call.Token);
            entry = entry with { Kind = HistoryEventKind.Committed, Detail = string.Join(' ', balances) };
        }
        catch (Exception e)
        {
            entry = entry with { Kind = PromiseOf(e), Detail = $"{e.GetType().Name}: {e.Message}" };
        }
        log.Write(entry with { At = HistoryLog.Now });
        return entry.Kind;
    }

    /// <summary>Returns the outcome that docs/guides/transactions.md promises for an exception.</summary>
    private static HistoryEventKind PromiseOf(Exception exception) => exception switch
    {
        CoordinationException { Outcome: WriteOutcome.NotDurable } => HistoryEventKind.NotDurable,
        CoordinationException { Outcome: WriteOutcome.Unknown } or OperationCanceledException => HistoryEventKind.WriteUnknown,
        OverdrawnException or CoordinationException { IsTransient: true } => HistoryEventKind.NotCommitted,
        _ => HistoryEventKind.Failed,
    };

    private sealed class OverdrawnException : Exception;

    private sealed class StatementHandler : ITransactionalHandler<Booked>
    {
        public async Task HandleAsync(Booked message, IRedisTransaction tx, EventContext context)
        {
            var (count, sum) = await tx.GetAsync<Statement>($"{message.Account}") ?? new(0, 0);
            tx.Set($"{message.Account}", new Statement(count + 1, sum + message.Amount));
        }
    }
}

/// <summary>The limits of one call of a <see cref="Bank"/>.</summary>
public sealed record BankCall(TimeSpan Timeout, CancellationToken Token = default)
{
    /// <summary>Gets a function that each run awaits. A test uses it to let something happen in the middle of a transaction.</summary>
    public Func<Task> AfterFirstRead { get; init; } = () => Task.CompletedTask;
}
