using AspireRedis.Contracts;
using AspireRedis.Coordination;
using Microsoft.Extensions.Options;
using StackExchange.Redis;

namespace AspireRedis.Orders.Settling;

/// <summary>
/// Republishes lost order events and deletes old orders. The scripts that place and settle orders maintain lists of unsettled and settled
/// orders, so there is no need to search all keys. Several instances may do this work at the same time.
/// </summary>
internal sealed class OrderMaintenance(
    RedisDeployment redis, OrderStore orders, OrderKeys keys, StreamProducer producer, IOptions<OrderOptions> options, TimeProvider clock,
    ILogger<OrderMaintenance> logger) : BackgroundService
{
    private const int Batch = 100;

    private static readonly RedisScript s_reconcile = RedisScript.Load<OrderMaintenance>("reconcile-order", repeatable: true);

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        using var timer = new PeriodicTimer(options.Value.MaintenanceInterval, clock);
        while (await timer.WaitForNextTickAsync(stoppingToken))
        {
            try
            {
                await redis.WaitUntilActiveAsync(stoppingToken);
                await keys.Partitions.ForEachAsync(partition => ReconcileAsync(partition, stoppingToken), stoppingToken);
                await keys.Partitions.ForEachAsync(partition => DeleteOldAsync(partition, stoppingToken), stoppingToken);
            }
            catch (Exception e) when (!stoppingToken.IsCancellationRequested)
            {
                logger.LogWarning("The order maintenance failed and will be retried: {Reason}", e.Message);
            }
        }
    }

    private async Task ReconcileAsync(int partition, CancellationToken cancellationToken)
    {
        var unsettled = keys.Unsettled(partition);
        var before = (clock.GetUtcNow() - options.Value.ReconcileAfter).ToUnixTimeMilliseconds();
        foreach (string? orderId in await redis.RunAsync(unsettled, database => database.SortedSetRangeByScoreAsync(
            unsettled, stop: before, take: Batch, flags: CommandFlags.DemandMaster), repeatable: true, cancellationToken))
        {
            await TryAsync(orderId!, async () =>
            {
                var order = await orders.FindAsync(orderId!, cancellationToken);
                var stream = keys.OrderPlaced.Partition(orderId!);
                // Uses the same event ID, so that groups that have already handled the event ignore it.
                using var append = order is null ? null
                    : producer.PrepareAppend(stream, order.ToEvent(), OrderStore.EventIdOf(order), order.PlacedAt);
                var outcome = await redis.EvaluateAsync(s_reconcile, [keys.Order(orderId!), stream.Key, stream.DeadLetterKey, unsettled],
                    [orderId, PaymentHandler.Group, append?.EventId ?? "", .. append?.Fields ?? []], cancellationToken);
                if ((string?)outcome == "republished")
                {
                    logger.LogWarning("The event of order {OrderId} was lost before the payment and has been published again.", orderId);
                }
            });
        }
    }

    private async Task DeleteOldAsync(int partition, CancellationToken cancellationToken)
    {
        var settled = keys.Settled(partition);
        // Entry IDs begin with the time in milliseconds.
        var before = (clock.GetUtcNow() - options.Value.RetentionPeriod).ToUnixTimeMilliseconds();
        foreach (var entry in await redis.RunAsync(settled, database => database.StreamRangeAsync(
            settled, maxId: before, count: Batch, flags: CommandFlags.DemandMaster), repeatable: true, cancellationToken))
        {
            var orderId = (string)entry["id"]!;
            await TryAsync(orderId, async () =>
            {
                if (await orders.FindAsync(orderId, cancellationToken) is { } order)
                {
                    await orders.DeleteAsync(order, entry.Id, cancellationToken);
                }
                else
                {
                    await redis.RunAsync(
                        settled, database => database.StreamDeleteAsync(settled, [entry.Id]), repeatable: true, cancellationToken);
                }
            });
        }
    }

    /// <summary>Catches all errors, so that an order with invalid data does not block the others.</summary>
    private async Task TryAsync(string orderId, Func<Task> runAsync)
    {
        try
        {
            await runAsync();
        }
        catch (Exception e) when (e is InvalidDataException or RedisServerException)
        {
            logger.LogError("The maintenance of order {OrderId} failed: {Reason}", orderId, e.Message);
        }
    }
}
