using AspireRedis.Coordination;

namespace AspireRedis.Packages.Tests.Snippets;

/// <summary>Contains the code from docs/guides/sagas.md and src/Sagas/README.md.</summary>
internal static class SagaSnippets
{
    public static async Task DeclareAsync(RedisCoordinationBuilder redis, IRedisStore store)
    {
        #region declare
        redis.AddSaga<Trip>(trip => trip
            .Step<BookFlight>("flight")
            .Step<BookHotel>("hotel", step => step.MaxAttempts = 6)
            .WaitFor<TripApproved>("approval", TimeSpan.FromDays(2), (trip, approved) => trip with { Approver = approved.By })
            .Step<Charge>("payment"));

        await store.WriteAsync(tx => tx.Start("trip-7", new Trip("Oslo")));
        await store.WriteAsync(tx => tx.Signal<Trip>("trip-7", new TripApproved("ann")));
        #endregion
    }

    [RedisName("trip")]
    public sealed record Trip(string City, string? FlightId = null, string? Approver = null);
    [RedisName("trip-approved")]
    public sealed record TripApproved(string By);
    [RedisName("trip-paid")]
    public sealed record TripPaid(string TripId);

    public sealed class BookFlight(IAirline airline) : IStep<Trip>, IUndo<Trip>
    {
        public async Task<Next<Trip>> RunAsync(Trip trip, StepContext context, CancellationToken cancellationToken)
        {
            var flightId = await airline.BookAsync(trip.City, context.IdempotencyKey, cancellationToken);
            if (flightId is null)
            {
                return Next.Fail("The flight is sold out.");
            }

            return Next.Continue(trip with { FlightId = flightId });
        }

        public Task UndoAsync(Trip trip, StepContext context, CancellationToken cancellationToken)
            => airline.CancelAsync(context.IdempotencyKey, cancellationToken);
    }

    public sealed class BookHotel(IHotels hotels) : IStep<Trip>, IUndo<Trip>
    {
        public async Task<Next<Trip>> RunAsync(Trip trip, StepContext context, CancellationToken cancellationToken)
        {
            await hotels.BookAsync(trip.City, context.IdempotencyKey, cancellationToken);
            return Next.Continue(trip);
        }

        public Task UndoAsync(Trip trip, StepContext context, CancellationToken cancellationToken)
            => hotels.CancelAsync(context.IdempotencyKey, cancellationToken);
    }

    public sealed class Charge(IBank bank) : IStep<Trip>, IUndo<Trip>
    {
        public async Task<Next<Trip>> RunAsync(Trip trip, StepContext context, CancellationToken cancellationToken)
        {
            await bank.ChargeAsync(trip, context.IdempotencyKey, cancellationToken);
            context.OnCommit(tx => tx.Publish(new TripPaid(context.SagaId)));
            return Next.Continue(trip);
        }

        public Task UndoAsync(Trip trip, StepContext context, CancellationToken cancellationToken)
            => bank.RefundAsync(context.IdempotencyKey, cancellationToken);
    }

    public static void Wait(SagaBuilder<Trip> saga)
    {
        #region wait
        saga.WaitFor<TripReviewed>(
            "review",
            TimeSpan.FromDays(2),
            onSignal: (trip, review) => review.IsAccepted ? Next.Continue(trip) : Next.Fail("The trip was rejected."),
            onTimeout: trip => Next.GoTo("ask-for-review", trip));
        #endregion
    }

    public static Task ReceiveAsync(IRedisStore store, Webhook webhook)
    {
        #region webhook
        // The provider repeats its call until it gets an answer, and sends the same event id each time.
        return store.WriteAsync(tx => tx.Signal<Trip>(webhook.TripId, new TripApproved(webhook.By), signalId: webhook.EventId));
        #endregion
    }

    public static void StartLoop(SagaBuilder<SignUp> saga)
    {
        #region loop
        saga.OnEnd((tx, signUp) =>
        {
            if (signUp.Status == SagaStatus.Completed)
            {
                tx.Start(signUp.Id, new Subscription());
            }
        });
        #endregion
    }

    public sealed record SignUp(string Email);

    [RedisName("subscription")]
    public sealed record Subscription(int PaidMonths = 0);

    [RedisName("trip-reviewed")]
    public sealed record TripReviewed(bool IsAccepted);

    public sealed record Webhook(string EventId, string TripId, string By);

    public interface IAirline
    {
        Task<string?> BookAsync(string city, string key, CancellationToken cancellationToken);

        Task CancelAsync(string key, CancellationToken cancellationToken);
    }

    public interface IHotels
    {
        Task BookAsync(string city, string key, CancellationToken cancellationToken);

        Task CancelAsync(string key, CancellationToken cancellationToken);
    }

    public interface IBank
    {
        Task ChargeAsync(Trip trip, string key, CancellationToken cancellationToken);

        Task RefundAsync(string key, CancellationToken cancellationToken);
    }
}
