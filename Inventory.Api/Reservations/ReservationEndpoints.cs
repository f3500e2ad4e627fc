using System.ComponentModel.DataAnnotations;
using System.Globalization;
using AspireRedis.Contracts;
using AspireRedis.Inventory.Products;
using AspireRedis.ServiceDefaults;
using Microsoft.AspNetCore.Http.HttpResults;

namespace AspireRedis.Inventory.Reservations;

/// <summary>Maps the endpoint that Orders.Api calls.</summary>
internal static class ReservationEndpoints
{
    public static void MapReservations(this IEndpointRouteBuilder routes)
        => routes.MapPut("/reservations/{orderId}", PutAsync).RequireAuthorization(Policies.Services).WithTags("Reservations")
            .WithSummary("Reserves either all items of an order or none. It is safe to repeat the request.");

    private static async Task<Results<Ok<Reservation>, ValidationProblem, ProblemHttpResult>> PutAsync(
        [RegularExpression(Sku.Pattern, ErrorMessage = "The order id is not valid.")] string orderId, ReservationRequest request, Stock stock,
        CancellationToken cancellationToken)
    {
        if (request.Lines.DistinctBy(line => line.Sku).Count() < request.Lines.Count)
        {
            return ProblemDetailsDefaults.InvalidInput("lines", "lines must not contain the same sku twice.");
        }
        var found = await stock.ReserveAsync(orderId, request, cancellationToken);
        var offers = request.Lines.Join(found, line => line, offer => offer.Line, (_, offer) => offer).ToList();
        return offers.Find(offer => offer.Refusal is not null) switch
        {
            null => TypedResults.Ok(
                new Reservation(orderId, offers.ConvertAll(o => new OrderedLine(o.Line.Sku, o.Line.Quantity, o.UnitPrice)))),
            { Refusal: Refusal.UnknownSku, Line.Sku: var sku } => ProductEndpoints.UnknownSku(sku),
            { Refusal: Refusal.OutOfStock, Line.Sku: var sku }
                => Refuse(ProblemTypes.OutOfStock, "Out of stock", $"Not enough of '{sku}' is in stock for this order."),
            { Refusal: Refusal.TooManyUnpaidItems, Line.Sku: var sku } => Refuse(ProblemTypes.TooManyUnpaidItems, "Too many unpaid items",
                $"You may not reserve so many items of '{sku}' at once. Order fewer. The items of your unpaid orders count too."),
            { Refusal: Refusal.PriceChanged } offer => Refuse(ProblemTypes.PriceChanged, "Price changed",
                string.Create(CultureInfo.InvariantCulture, $"The price of '{offer.Line.Sku}' is now {offer.UnitPrice:0.00}."),
                new() { ["prices"] = offers.Where(o => o.Refusal == Refusal.PriceChanged).ToDictionary(o => o.Line.Sku, o => o.UnitPrice) }),
            _ => Refuse(ProblemTypes.ReservationDiffers, "Reservation differs", "This order already has a reservation for other quantities."),
        };
    }

    private static ProblemHttpResult Refuse(string type, string title, string detail, Dictionary<string, object?>? more = null)
        => TypedResults.Problem(detail, statusCode: StatusCodes.Status409Conflict, title: title, type: type, extensions: more);
}
