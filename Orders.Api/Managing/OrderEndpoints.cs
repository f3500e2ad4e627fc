using System.ComponentModel.DataAnnotations;
using System.Security.Claims;
using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Orders.Payments;
using AspireRedis.WebDefaults;
using Microsoft.AspNetCore.Http.HttpResults;
using Microsoft.AspNetCore.Mvc;

namespace AspireRedis.Orders.Managing;

/// <summary>
/// Maps the endpoints for existing orders. Anyone who knows an order's ID may read the order, because guests have no token.
/// </summary>
internal static class OrderEndpoints
{
    public static void MapOrders(this IEndpointRouteBuilder routes)
    {
        var orders = routes.MapGroup("").WithTags("Orders");
        orders.MapGet("/orders", ListAsync)
            .RequireAuthorization(Policies.Owners)
            .HasPersonalData()
            .WithSummary("Lists a customer's orders, newest first.")
            .WithDescription("Use 'next' from the previous page as the cursor. The last page has no 'next'.");
        orders.MapGet("/orders/{orderId}", GetAsync)
            .AllowAnonymous()
            .HasPersonalData()
            .ProducesProblem(StatusCodes.Status404NotFound)
            .WithSummary("Returns an order.");
        orders.MapGet("/orders/{orderId}/progress", GetProgressAsync)
            .AllowAnonymous()
            .ProducesProblem(StatusCodes.Status404NotFound)
            .WithSummary("Returns the status of an order, with the times of its payment and its email.");
        orders.MapGet("/orders/{orderId}/stream", StreamAsync)
            .AllowAnonymous()
            .DisableRequestTimeout()
            .ProducesProblem(StatusCodes.Status404NotFound)
            .WithSummary("Sends each step of an order, such as placed, confirmed and mailed.");
        orders.MapPost("/orders/{orderId}/cancel", CancelAsync)
            .RequireAuthorization(Policies.Operators)
            .ProducesProblem(StatusCodes.Status404NotFound)
            .ProducesProblem(StatusCodes.Status409Conflict)
            .WithSummary("Cancels an order that has not been paid. Its items return to stock, and a later payment is refunded.");
        orders.MapDelete("/orders/{orderId}", DeleteAsync)
            .RequireAuthorization(Policies.Operators)
            .ProducesProblem(StatusCodes.Status404NotFound)
            .ProducesProblem(StatusCodes.Status409Conflict)
            .WithSummary("Deletes a settled order.");
    }

    private static async Task<Results<Ok<OrderPage>, ValidationProblem>> ListAsync(
        OrderStore orders,
        [Required(ErrorMessage = "userId is required.")]
        [RegularExpression(PlainText.Pattern, ErrorMessage = PlainText.Rule)]
        [StringLength(64, ErrorMessage = "userId must have 1 to 64 characters.")]
        string userId,
        string? cursor = null,
        [Range(1, 100, ErrorMessage = "limit must be a whole number from 1 to 100.")]
        int limit = 20,
        CancellationToken cancellationToken = default)
    {
        var page = await orders.ListAsync(userId, cursor, limit, cancellationToken);
        var views = page.Items.Select(item => item.Value.ToView()).ToList();
        return TypedResults.Ok(new OrderPage(views, page.Next));
    }

    private static async Task<Results<Ok<OrderView>, ProblemHttpResult>> GetAsync(
        string orderId, OrderStore orders, ClaimsPrincipal user, CancellationToken cancellationToken)
    {
        var order = await orders.FindAsync(orderId, cancellationToken);
        if (order is null)
        {
            return Unknown(orderId);
        }
        // Viewers of the page for operators know the IDs of orders, but must not learn their customers.
        var view = order.ToView();
        return TypedResults.Ok(user.IsOperatorOr(order.UserId) ? view : view with { UserId = null });
    }

    private static async Task<Results<Ok<OrderProgress>, ProblemHttpResult>> GetProgressAsync(
        string orderId,
        OrderStore orders,
        IRedisStore store,
        IPaymentGateway gateway,
        TimeProvider clock,
        CancellationToken cancellationToken)
    {
        var order = await orders.FindAsync(orderId, cancellationToken);
        if (order is null)
        {
            return Unknown(orderId);
        }
        return TypedResults.Ok(await OrderProgress.ReadAsync(order, store, gateway, clock.GetUtcNow(), cancellationToken));
    }

    private static async Task<IResult> StreamAsync(
        string orderId,
        [FromHeader(Name = "Last-Event-ID")] string? lastEventId,
        OrderFeed feed,
        LiveStreams streams,
        HttpResponse response)
    {
        var steps = await feed.ReadAsync(orderId, response.HttpContext.RequestAborted);
        if (steps.Count == 0)
        {
            return Unknown(orderId);
        }
        if (feed.IsOver(steps) && lastEventId == steps[^1].Status)
        {
            // Browsers reconnect after the end of a stream, until they receive this status.
            return TypedResults.NoContent();
        }
        return streams.Answer(response, token => feed.StreamAsync(orderId, lastEventId, token));
    }

    private static async Task<Results<Ok<OrderView>, ProblemHttpResult>> CancelAsync(
        string orderId, OrderStore orders, CancellationToken cancellationToken)
    {
        if (await orders.FindAsync(orderId, cancellationToken) is null)
        {
            return Unknown(orderId);
        }
        var order = await orders.ApplyAsync(orderId, OrderTrigger.CancelledByOperator, cancellationToken);
        if (order.Status == OrderStatus.Confirmed)
        {
            return TypedResults.Problem(
                $"The order '{orderId}' has been paid, so it cannot be cancelled.",
                statusCode: StatusCodes.Status409Conflict,
                title: "Order is confirmed",
                type: ProblemTypes.OrderConfirmed);
        }
        return TypedResults.Ok(order.ToView());
    }

    private static async Task<Results<NoContent, ProblemHttpResult>> DeleteAsync(
        string orderId,
        OrderStore orders,
        CancellationToken cancellationToken)
    {
        var order = await orders.FindAsync(orderId, cancellationToken);
        if (order is null)
        {
            return Unknown(orderId);
        }
        if (order.IsOpen)
        {
            return TypedResults.Problem(
                $"The order '{orderId}' still awaits its payment. Cancel it first.",
                statusCode: StatusCodes.Status409Conflict,
                title: "Order is placed",
                type: ProblemTypes.OrderPlaced);
        }
        await orders.EraseAsync(orderId, cancellationToken);
        return TypedResults.NoContent();
    }

    private static ProblemHttpResult Unknown(string orderId)
    {
        return TypedResults.Problem(
            $"There is no order '{orderId}'.",
            statusCode: StatusCodes.Status404NotFound,
            title: "Unknown order",
            type: ProblemTypes.UnknownOrder);
    }
}

/// <summary>A page of a customer's orders, newest first.</summary>
/// <param name="Orders">The orders.</param>
/// <param name="Next">The cursor for the next page, or null if this is the last page.</param>
internal sealed record OrderPage(IReadOnlyList<OrderView> Orders, string? Next);
