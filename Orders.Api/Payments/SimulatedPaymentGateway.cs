using AspireRedis.Coordination;
using Microsoft.Extensions.Options;

namespace AspireRedis.Orders.Payments;

/// <summary>The time at which the simulated provider knows the result of a pending payment.</summary>
internal sealed record SimulatedPayment(DateTimeOffset DueAt);

/// <summary>Authorizes payments up to <see cref="OrderOptions.DeclineAbove"/>, after <see cref="OrderOptions.PaymentDelay"/>.</summary>
internal sealed class SimulatedPaymentGateway(IRedisStore store, IOptions<OrderOptions> options, TimeProvider clock) : IPaymentGateway
{
    public async Task<bool?> AuthoriseAsync(string orderId, decimal amount, CancellationToken cancellationToken)
    {
        var (isAuthorised, delay) = (amount <= options.Value.DeclineAbove, options.Value.PaymentDelay);
        return delay == TimeSpan.Zero ? isAuthorised : await store.TransactAsync<bool?>(async tx =>
        {
            if (await tx.GetAsync<SimulatedPayment>(orderId) is { } pending)
            {
                return pending.DueAt <= clock.GetUtcNow() ? isAuthorised : null;
            }
            tx.Set(orderId, new SimulatedPayment(clock.GetUtcNow() + delay), delay + OrderOptions.UnpaidRetentionPeriod);
            tx.Schedule(new PaymentResult(orderId, isAuthorised), delay);
            return null;
        }, new() { IsRepeatable = true }, cancellationToken);
    }

    public Task RefundAsync(string orderId, CancellationToken cancellationToken) => Task.CompletedTask;
}
