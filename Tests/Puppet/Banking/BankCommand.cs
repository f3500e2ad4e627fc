using System.Globalization;
using AspireRedis.Puppet.Contending;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Puppet.Banking;

/// <summary>Runs random transactions until SIGTERM, and handles their events.</summary>
internal static class BankCommand
{
    private const int Callers = 4;

    /// <summary>Arguments: <c>NAME HISTORY_FILE CONNECTION DEFECT SEED</c>.</summary>
    public static async Task RunAsync(string[] arguments)
    {
        using var log = new HistoryLog(arguments[1], arguments[0]);
        await using var bank = await Bank.StartAsync(arguments[2], Enum.Parse<StorageDefect>(arguments[3]), log);
        var seeds = new Random(int.Parse(arguments[4], CultureInfo.InvariantCulture));
        var stopping = bank.Host.Services.GetRequiredService<IHostApplicationLifetime>().ApplicationStopping;
        log.Write(new HistoryEvent(HistoryLog.Now, HistoryEventKind.Started));
        await Task.WhenAll(Enumerable.Range(0, Callers).Select(_ => CallAsync(bank, new Random(seeds.Next()), stopping)));
    }

    private static async Task CallAsync(Bank bank, Random random, CancellationToken stopping)
    {
        while (!stopping.IsCancellationRequested)
        {
            // Some calls time out or are cancelled at about the time of their commit.
            using var cancelling = new CancellationTokenSource(random.Next(20) == 0 ? random.Next(30) : Timeout.Infinite);
            var call = new BankCall(TimeSpan.FromMilliseconds(random.Next(10) == 0 ? random.Next(1, 30) : 10_000), cancelling.Token);
            var from = random.Next(Bank.Accounts);
            await (random.Next(5) == 0 ? bank.AuditAsync(call)
                : bank.TransferAsync(from, (from + random.Next(1, Bank.Accounts)) % Bank.Accounts, random.Next(1, 300), call));
            // Without a pause, the handlers would fall behind, and handle most events only after the last fault.
            await Task.Delay(random.Next(60), stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }
}
