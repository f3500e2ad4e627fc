using AspireRedis.Contracts;
using AspireRedis.ServiceDefaults;

namespace AspireRedis.Inventory.Reservations;

/// <summary>Requests a reservation for a product that does not exist.</summary>
internal sealed class ReservationWarmUp : IWarmUp
{
    public async Task WarmUpAsync(WarmUp warmUp, CancellationToken cancellationToken)
    {
        var id = Guid.NewGuid().ToString("N");
        await warmUp.SendAsync(HttpMethods.Put, $"/reservations/{id}", new ReservationRequest([new(id, 1)]), cancellationToken);
        await warmUp.RespondAsync(TypedResults.Ok(new Reservation(id, [new OrderedLine(id, 1, 1)], [id])));
    }
}
