using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>A handler for tenants with several accounts. It accepts the credits of an account only in their order.</summary>
internal sealed class FairCredits : IEventHandler<Credited>
{
    private static readonly string[] s_accounts = ["a1", "a2", "a3", "b1", "b2", "c1"];

    public static void AddTo(RedisCoordinationBuilder app, string name) => app.Named(name)
        .ConfigureEvent<Credited>(events =>
        {
            events.FairnessKey = credited => credited.AccountId[..1];
            events.OrderingKey = credited => credited.AccountId;
        })
        .AddHandler<Credited, FairCredits>("g", group =>
        {
            group.RetryDelay = TimeSpan.FromMilliseconds(5);
            group.MinIdle = TimeSpan.FromSeconds(1);
            group.MaxKeyRate = 100;
        });

    public static Task PublishAsync(TestHost host, int count) => host.Store.WriteAsync(tx =>
    {
        for (var number = 1; number <= count; number++)
        {
            foreach (var account in s_accounts)
            {
                tx.Publish(new Credited(account, number));
            }
        }
    });

    /// <summary>Asserts that each credit takes effect once and in order, and that the queues leave nothing behind.</summary>
    public static async Task AssertHandledAsync(TestHost host, int count)
    {
        var groups = host.Get<IConsumerGroups>();
        await Eventually.HoldsAsync(async () =>
        {
            var status = Assert.Single(await groups.ListAsync());
            Assert.True(status is { Lag: 0, Pending: 0, DeadLetters: 0 }, $"{status}");
            var stream = host.Get<DeploymentRoot>().Types.Events.StreamOf(status.Stream).Parts[0].Key;
            foreach (var key in StreamKeys.QueueOf(stream, "g")[2..12])
            {
                Assert.False(await host.Database.KeyExistsAsync(key), key.ToString());
            }
        }, "all events have ended", TimeSpan.FromSeconds(60));
        Assert.All(await Task.WhenAll(s_accounts.Select(host.Store.BalanceAsync)), balance => Assert.Equal(count, balance));
    }

    public Task HandleAsync(Credited message, EventContext context, CancellationToken cancellationToken)
    {
        if (message.Amount % 10 == 0 && context.DeliveryCount == 1)
        {
            throw new IOException();
        }

        return context.CommitAsync(async tx =>
        {
            if (await tx.CreditAsync(message.AccountId) != message.Amount)
            {
                // An exception would hide the fault, because the event would be retried.
                await tx.CreditAsync(message.AccountId, 1000);
            }
        }, cancellationToken);
    }
}
