using AspireRedis.Coordination;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Contracts;

/// <summary>Configures the events and records that the shop's services share.</summary>
public static class ShopContracts
{
    /// <summary>Adds the shop's partitions as a service, and assigns the shared types to them.</summary>
    public static RedisCoordinationBuilder AddShopContracts(this RedisCoordinationBuilder redis, ShopPartitions partitions)
    {
        redis.Services.AddSingleton(partitions);
        return redis.Configure(options => options.SerializerOptions.RespectRequiredConstructorParameters = true)
            .Configure(options => options.SerializerOptions.RespectNullableAnnotations = true)
            .ConfigureRecord<Recipient>(record => record.Partitions = partitions.Orders)
            .ConfigureEvent<OrderPlaced>(e => (e.Partitions, e.PartitionKey) = (partitions.Orders, placed => placed.OrderId))
            .ConfigureEvent<OrderPaid>(e => (e.Partitions, e.PartitionKey) = (partitions.Orders, paid => paid.OrderId))
            .ConfigureEvent<ReservationPaid>(e => (e.Stream, e.Partitions, e.PartitionKey) = ("events:order-paid", partitions.Orders, m => m.OrderId))
            .ConfigureEvent<OrderEnded>(e => (e.Partitions, e.PartitionKey) = (partitions.Orders, ended => ended.OrderId))
            .ConfigureEvent<EmailRequested>(e => (e.Stream, e.Partitions, e.PartitionKey) = ("email_stream", partitions.Orders, m => m.OrderId))
            .ConfigureEvent<ReservationOverdue>(e => (e.Partitions, e.PartitionKey) = (partitions.Products, overdue => overdue.Sku));
    }
}
