using System.Collections.Concurrent;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>A batch handler that accepts the credits of an account only in the order 1, 2, 3. One of them fails twice.</summary>
internal sealed class OrderedCredits : IBatchHandler<Credited>
{
    private const int Count = 60;

    private static readonly string[] s_accounts = ["ann", "bob", "cy", "dee", "eve"];

    private readonly ConcurrentQueue<int> _committedSizes = [];
    private int _failures;

    public static void AddTo(RedisCoordinationBuilder app)
    {
        app.Services.AddSingleton<OrderedCredits>();
        app.AddBatchHandler<Credited, OrderedCredits>("g", group => group.RetryDelay = TimeSpan.FromMilliseconds(5));
    }

    /// <summary>Publishes each credit twice, and asserts that batches apply each one once.</summary>
    public static async Task RunAsync(TestHost host)
    {
        await Task.WhenAll(s_accounts.Select(account => host.Store.WriteAsync(tx =>
        {
            foreach (var number in Enumerable.Range(1, Count).SelectMany(number => new[] { number, number }))
            {
                tx.Publish(new Credited(account, number), eventId: $"{account}{number}");
            }
        })));

        await Eventually.HoldsAsync(async () =>
        {
            var status = Assert.Single(await host.Get<IConsumerGroups>().ListAsync());
            Assert.Equal((0, 0), (status.Lag, status.Pending));
        }, "all events have ended");
        Assert.All(await Task.WhenAll(s_accounts.Select(host.Store.BalanceAsync)), balance => Assert.Equal(Count, balance));
        var sizes = host.Get<OrderedCredits>()._committedSizes;
        Assert.Equal(Count * s_accounts.Length, sizes.Sum());
        Assert.Contains(sizes, size => size > 1);
    }

    public async Task HandleAsync(EventBatch<Credited> batch, CancellationToken cancellationToken)
    {
        if (batch.Events.Any(credit => credit.Context.EventId == "ann30") && Interlocked.Increment(ref _failures) <= 2)
        {
            throw new IOException();
        }
        await batch.CommitAsync(async tx =>
        {
            foreach (var (credit, _) in batch.Events)
            {
                if (await tx.CreditAsync(credit.AccountId) != credit.Amount)
                {
                    // An exception would hide the fault, because the events of a failed batch are retried.
                    await tx.CreditAsync(credit.AccountId, 1000);
                }
            }
        }, cancellationToken);
        _committedSizes.Enqueue(batch.Events.Count);
    }
}
