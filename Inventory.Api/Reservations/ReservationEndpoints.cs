using System.ComponentModel.DataAnnotations;
using System.Globalization;
using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Inventory.Products;
using AspireRedis.WebDefaults;
using Microsoft.AspNetCore.Http.HttpResults;

namespace AspireRedis.Inventory.Reservations;

/// <summary>Maps the endpoint that Orders.Api calls.</summary>
internal static class ReservationEndpoints
{
    public static void MapReservations(this IEndpointRouteBuilder routes)
    {
        routes.MapPut("/reservations/{orderId}", PutAsync)
            .RequireAuthorization(Policies.Services)
            .WithTags("Reservations")
            .ProducesProblem(StatusCodes.Status404NotFound)
            .ProducesProblem(StatusCodes.Status409Conflict)
            .WithParameterExample("orderId", "0123456789abcdef0123456789abcdef")
            .WithRequestExample(new { lines = new[] { new { sku = ProductEndpoints.ExampleSku, quantity = 1 } }, holder = "88" })
            .WithSummary("Reserves either all items of an order or none. It is safe to repeat the request.")
            .WithDescription(ProductEndpoints.ForServices);
    }

    private static async Task<Results<Ok<Reservation>, ValidationProblem, ProblemHttpResult>> PutAsync(
        [RegularExpression(Sku.Pattern, ErrorMessage = "The order id is not valid.")] string orderId,
        ReservationRequest request,
        Stock stock,
        CrossPartitionStock crossPartition,
        Quotas quotas,
        IRedisStore store,
        CancellationToken cancellationToken)
    {
        // Redis keeps a lock's fencing token for a day, so an attacker could fill it by adding unknown SKUs to a busy product.
        if (request.Lines.Count > 1 && await FindUnknownSkuAsync(store, request.Lines, cancellationToken) is { } unknown)
        {
            return ProductEndpoints.UnknownSku(unknown);
        }

        // This read is awaited later, so that it shares a round trip with those of the stock.
        var buyer = new Buyer(orderId, request.Holder, quotas.GetAbandonedAsync(request.Holder, cancellationToken));

        // By default, the shop has one partition, so Stock reserves the items.
        var unordered = crossPartition.IsNeededFor(request.Lines)
            ? await crossPartition.ReserveAsync(buyer, request.Lines, cancellationToken)
            : await stock.ReserveAsync(buyer, request.Lines, cancellationToken);

        var checks = request.Lines
            .SelectMany(line => unordered.Where(check => check.Line == line))
            .ToList();
        return Answer(orderId, checks);
    }

    /// <summary>Returns the reservation, or the problem of the first line that was refused.</summary>
    private static Results<Ok<Reservation>, ValidationProblem, ProblemHttpResult> Answer(string orderId, List<LineCheck> checks)
    {
        List<OrderedLine> lines = [];
        foreach (var check in checks)
        {
            switch (check)
            {
                case AvailableLine(var line, var product):
                    lines.Add(new OrderedLine(line.Sku, line.Quantity, product.Price));
                    break;
                case AlreadyReservedLine(var line, var unitPrice):
                    lines.Add(new OrderedLine(line.Sku, line.Quantity, unitPrice));
                    break;
                case RepricedLine repriced:
                    return PriceChanged(repriced, checks);
                case RefusedLine refused:
                    return Explain(refused);
            }
        }
        return TypedResults.Ok(new Reservation(orderId, lines));
    }

    private static async Task<string?> FindUnknownSkuAsync(
        IRedisStore store,
        IReadOnlyList<ReservationLine> lines,
        CancellationToken cancellationToken)
    {
        var reads = lines.Select(line => store.GetAsync<Product>(line.Sku, cancellationToken));
        var products = await Task.WhenAll(reads);
        var index = Array.IndexOf(products, null);
        return index < 0 ? null : lines[index].Sku;
    }

    private static ProblemHttpResult Explain(RefusedLine refused)
    {
        var sku = refused.Line.Sku;
        return refused.Reason switch
        {
            Refusal.UnknownSku => ProductEndpoints.UnknownSku(sku),
            Refusal.OutOfStock => Conflict(
                ProblemTypes.OutOfStock,
                "Out of stock",
                $"Not enough of '{sku}' is in stock for this order."),
            Refusal.TooManyUnpaidItems => Conflict(
                ProblemTypes.TooManyUnpaidItems,
                "Too many unpaid items",
                $"You may not reserve so many items of '{sku}' at once. Order fewer. The items of your unpaid orders count too."),
            Refusal.TooManyUnpaidOrders => Conflict(
                ProblemTypes.TooManyUnpaidOrders,
                "Too many unpaid orders",
                "Too many of your orders were not paid today. Try again tomorrow."),
            _ => Conflict(
                ProblemTypes.ReservationDiffers,
                "Reservation differs",
                "This order already has a reservation for other quantities."),
        };
    }

    private static ProblemHttpResult PriceChanged(RepricedLine first, List<LineCheck> checks)
    {
        var detail = string.Create(
            CultureInfo.InvariantCulture,
            $"The price of '{first.Line.Sku}' is now {first.CurrentPrice:0.00}.");
        var problem = Conflict(ProblemTypes.PriceChanged, "Price changed", detail);
        problem.ProblemDetails.Extensions["prices"] = checks
            .Select(check => check.Value)
            .OfType<RepricedLine>()
            .ToDictionary(repriced => repriced.Line.Sku, repriced => repriced.CurrentPrice);
        return problem;
    }

    private static ProblemHttpResult Conflict(string type, string title, string detail)
    {
        return TypedResults.Problem(detail, statusCode: StatusCodes.Status409Conflict, title: title, type: type);
    }
}
