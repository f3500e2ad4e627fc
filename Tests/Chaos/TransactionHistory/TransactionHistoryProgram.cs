using System.Diagnostics;
using System.Globalization;

namespace AspireRedis.Chaos.TransactionHistory;

/// <summary>
/// Runs rounds until the time limit or the first violation. Usage: <c>eng/chaos transaction-history [--minutes M] [--seed N]</c>
/// </summary>
internal static class TransactionHistoryProgram
{
    public static async Task<int> RunAsync(string[] arguments)
    {
        var (minutes, seed) = (10, Random.Shared.Next());
        if (!arguments.Chunk(2).All(option => option is [var name, var value] && (name == "--minutes"
            ? int.TryParse(value, CultureInfo.InvariantCulture, out minutes)
            : name == "--seed" && int.TryParse(value, CultureInfo.InvariantCulture, out seed))))
        {
            Console.Error.WriteLine("usage: transaction-history [--minutes M] [--seed N]");
            return 2;
        }
        var clock = Stopwatch.StartNew();
        int exitCode;
        do
        {
            exitCode = await KeptDirectory.RunAsync("transaction-history-", async (directory, stopping) =>
            {
                var verdict =
                    await new TransactionRound(seed++, TransactionRound.AllFaults).RunAsync(directory, Console.WriteLine, stopping);
                if (verdict.Violations.Count > 0)
                {
                    Console.WriteLine($"The histories, data and logs are kept in {directory}");
                }
                return verdict.Violations.Count == 0;
            });
        }
        while (exitCode == 0 && clock.Elapsed.TotalMinutes < minutes);
        return exitCode;
    }
}
