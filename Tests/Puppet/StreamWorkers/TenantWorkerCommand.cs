using AspireRedis.Coordination;

namespace AspireRedis.Puppet.StreamWorkers;

/// <summary>An event of a tenant. The events of each account are numbered from 0.</summary>
[RedisName("booking")]
public sealed record Booking(string Tenant, string Account, int Number);

/// <summary>Records how the bookings of one account have taken effect.</summary>
/// <param name="Count">The number of effects.</param>
/// <param name="FirstWrong">The first booking that took effect twice or out of order; null if there is none.</param>
/// <param name="TakenOver">The number of bookings whose first delivery had no result.</param>
[RedisName("booking-ledger")]
public sealed record BookingLedger(int Count = 0, int? FirstWrong = null, int TakenOver = 0);

/// <summary>Runs a consumer for events with a fairness key until a test kills it.</summary>
public static class TenantWorkerCommand
{
    /// <summary>The consumer group is named <c>g</c>. Arguments: <c>CONNECTION HAS_PARTITIONS</c>.</summary>
    public static Task RunAsync(string[] arguments) => PuppetHost.RunAsync(arguments[0], redis =>
    {
        AddTypes(redis, bool.Parse(arguments[1]));
        redis.AddHandler<Booking, BookingHandler>("g", group =>
        {
            group.CommitInDefaultPartition<Booking>();
            group.MaxConcurrency = 16;
            group.MaxKeyConcurrency = 4;
            group.MaxKeyRate = 200;
            group.MinIdle = TimeSpan.FromSeconds(2);
            group.RetryDelay = TimeSpan.FromMilliseconds(10);
        });
    });

    public static void AddTypes(RedisCoordinationBuilder redis, bool hasPartitions)
    {
        redis.ConfigureEvent<Booking>(events =>
        {
            events.FairnessKey = booking => booking.Tenant;
            events.OrderingKey = booking => booking.Account;
            events.Partitions = hasPartitions ? new Partitions("tenants", 4) : null;
            events.PartitionKey = hasPartitions ? booking => booking.Tenant : null;
        });
    }

    private sealed class BookingHandler : IEventHandler<Booking>
    {
        public async Task HandleAsync(Booking message, EventContext context, CancellationToken cancellationToken)
        {
            var failsOnce = message.Number % 17 == 0;
            if (failsOnce && context.DeliveryCount == 1)
            {
                throw new IOException();
            }

            if (Random.Shared.Next(100) == 0)
            {
                throw new RetryLaterException(TimeSpan.FromMilliseconds(50), RetryScope.FairnessKey);
            }

            // The delays let kills hit handlers both before and after their commit.
            var isTakenOver = !failsOnce && context.DeliveryCount > 1;
            await Task.Delay(Random.Shared.Next(30), cancellationToken);
            await context.CommitAsync(tx => BookAsync(tx, message, isTakenOver), cancellationToken);
            await Task.Delay(Random.Shared.Next(10), cancellationToken);
        }

        private static async Task BookAsync(IRedisTransaction tx, Booking booking, bool isTakenOver)
        {
            var ledger = await tx.GetAsync<BookingLedger>(booking.Account) ?? new BookingLedger();
            if (booking.Number != ledger.Count)
            {
                // An exception would hide the fault, because the event would be retried.
                ledger = ledger with { FirstWrong = ledger.FirstWrong ?? booking.Number };
            }

            var takenOver = ledger.TakenOver + (isTakenOver ? 1 : 0);
            tx.Set(booking.Account, ledger with { Count = ledger.Count + 1, TakenOver = takenOver });
        }
    }
}
