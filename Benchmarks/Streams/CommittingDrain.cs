using System.Diagnostics;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Benchmarks.Streams;

/// <summary>Measures how quickly a group with default options handles a backlog, if its handler changes a record for each event.</summary>
internal static class CommittingDrain
{
    public const int Accounts = 1000;

    /// <summary>The default of a group with a transactional handler, which the peers get too.</summary>
    public const int Concurrency = 64;

    private const string Stream = "events:charged";
    private const string Group = "balances";

    /// <summary>Returns the median of the events per second. The first round is a warm-up, and does not count.</summary>
    public static async Task<double> RunAsync(string connectionString, int backlog, int rounds)
    {
        var builder = Disk.CreateHostBuilder();
        builder.Configuration["ConnectionStrings:redis"] = connectionString;
        builder.Services.AddRedisCoordinationCore().NamedAfterHost().AddHandler<Charged, BalanceHandler>(Group);
        using var host = builder.Build();
        await host.StartAsync();
        var store = host.Services.GetRequiredService<IRedisStore>();
        var groups = host.Services.GetRequiredService<IConsumerGroups>();

        List<double> rates = [];
        for (var round = 0; round <= rounds; round++)
        {
            await groups.PauseAsync(Stream, Group);
            await PublishAsync(store, backlog);
            rates.Add(backlog / (await DrainAsync(groups)).TotalSeconds);
            Console.WriteLine($"  drain of {backlog:N0} with a commit each: {rates[^1]:N0}/s{(round == 0 ? " (warm-up)" : "")}");
        }

        var balances = await Task.WhenAll(Enumerable.Range(0, Accounts).Select(id => store.GetAsync<Balance>($"{id}")));
        await host.StopAsync();
        if (balances.Sum(balance => balance!.Charges) != backlog * rates.Count)
        {
            throw new InvalidOperationException("The handler has not counted each event once.");
        }

        return Statistics.Median(rates.Skip(1));
    }

    private static async Task PublishAsync(IRedisStore store, int backlog)
    {
        foreach (var numbers in Enumerable.Range(0, backlog).Chunk(500))
        {
            await store.WriteAsync(tx => Array.ForEach(numbers, number => tx.Publish(new Charged($"{number % Accounts}"))));
        }
    }

    private static async Task<TimeSpan> DrainAsync(IConsumerGroups groups)
    {
        using var deadline = new CancellationTokenSource(TimeSpan.FromMinutes(5));
        var start = Stopwatch.GetTimestamp();
        await groups.ResumeAsync(Stream, Group, cancellationToken: deadline.Token);
        while (await groups.DescribeAsync(Stream, Group, deadline.Token) is not { Lag: 0, Pending: 0 })
        {
            await Task.Delay(50, deadline.Token);
        }

        return Stopwatch.GetElapsedTime(start);
    }

    [RedisName("charged")]
    private sealed record Charged(string AccountId);

    [RedisName("balance")]
    private sealed record Balance(long Charges);

    private sealed class BalanceHandler : ITransactionalHandler<Charged>
    {
        public async Task HandleAsync(Charged message, IRedisTransaction tx, EventContext context)
        {
            var balance = await tx.GetAsync<Balance>(message.AccountId);
            tx.Set(message.AccountId, new Balance((balance?.Charges ?? 0) + 1));
        }
    }
}
