using System.Text.Json.Serialization;
using AspireRedis.Coordination;

namespace Patterns.Sagas;

[RedisName("shipment")]
internal sealed record Shipment(string Sku);

[RedisName("reservation")]
internal sealed record Reservation(string Sku);

[RedisName("stock-reserved")]
internal sealed record StockReserved;

#region commands
[RedisName("stock-command")]
[JsonDerivedType(typeof(ReserveStock), "reserve")]
[JsonDerivedType(typeof(ReleaseStock), "release")]
internal abstract record StockCommand(string ShipmentId);
internal sealed record ReserveStock(string ShipmentId, string Sku) : StockCommand(ShipmentId);
internal sealed record ReleaseStock(string ShipmentId) : StockCommand(ShipmentId);
#endregion

/// <summary>Lets the warehouse, which is another service, do one step of the shop's saga.</summary>
internal static class RemoteStep
{
    public static void AddToShop(RedisCoordinationBuilder redis)
    {
        #region shop
        redis.ConfigureEvent<StockCommand>(type => type.OrderingKey = command => command.ShipmentId);
        redis.AddSaga<Shipment>(saga => saga
            .Step<RequestStock>("request")
            .WaitFor<StockReserved>("reply", TimeSpan.FromMinutes(10)));
        #endregion
    }

    /// <summary>Adds the handler. In a service of its own, also call <c>AddSaga</c> for <see cref="Shipment"/>, without steps.</summary>
    public static void AddToWarehouse(RedisCoordinationBuilder redis) => redis.AddHandler<StockCommand, Warehouse>("warehouse");
}

internal sealed class RequestStock : ITransactionalStep<Shipment>, IUndo<Shipment>
{
    public Task<Next<Shipment>> RunAsync(Shipment shipment, IRedisTransaction tx, StepContext context)
    {
        tx.Publish(new ReserveStock(context.SagaId, shipment.Sku));
        return Task.FromResult(Next.Continue(shipment));
    }

    public Task UndoAsync(Shipment shipment, StepContext context, CancellationToken cancellationToken)
    {
        context.OnCommit(tx => tx.Publish(new ReleaseStock(context.SagaId)));
        return Task.CompletedTask;
    }
}

internal sealed class Warehouse : ITransactionalHandler<StockCommand>
{
    public Task HandleAsync(StockCommand command, IRedisTransaction tx, EventContext context)
    {
        if (command is ReserveStock reserve)
        {
            tx.Set(reserve.ShipmentId, new Reservation(reserve.Sku));
            tx.Signal<Shipment>(reserve.ShipmentId, new StockReserved());
        }
        else
        {
            tx.Delete<Reservation>(command.ShipmentId);
        }

        return Task.CompletedTask;
    }
}
