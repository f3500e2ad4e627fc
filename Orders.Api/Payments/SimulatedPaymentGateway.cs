using AspireRedis.Coordination;
using Microsoft.Extensions.Options;

namespace AspireRedis.Orders.Payments;

/// <summary>A pending payment, and the time at which the simulated provider reports its result.</summary>
[RedisName("simulated-payment")]
internal sealed record SimulatedPayment([property: DefaultIfMissing] bool IsAuthorized, DateTimeOffset DueAt)
{
    /// <inheritdoc cref="PaymentResult.IsAuthorised"/>
    [DefaultIfMissing]
    public bool IsAuthorised { get => IsAuthorized; init => IsAuthorized = value; }
}

/// <summary>Authorizes payments up to <see cref="OrderOptions.DeclineAbove"/>, after <see cref="OrderOptions.PaymentDelay"/>.</summary>
internal sealed class SimulatedPaymentGateway(IRedisStore store, IOptions<OrderOptions> options, TimeProvider clock)
    : IPaymentGateway
{
    public async Task<bool?> AuthorizeAsync(string orderId, decimal amount, CancellationToken cancellationToken)
    {
        var isAuthorized = amount <= options.Value.DeclineAbove;
        var delay = options.Value.PaymentDelay;
        if (delay == TimeSpan.Zero)
        {
            return isAuthorized;
        }
        return await store.TransactAsync(async tx =>
        {
            var payment = await tx.GetAsync<SimulatedPayment>(orderId);
            if (payment is null)
            {
                payment = new SimulatedPayment(isAuthorized, clock.GetUtcNow() + delay);
                tx.Set(orderId, payment, delay + OrderOptions.UnpaidRetentionPeriod);
                tx.Schedule(new PaymentResult(orderId, isAuthorized, clock.GetUtcNow()), delay);
            }
            return ResultOf(payment);
        }, new() { IsRepeatable = true }, cancellationToken);
    }

    public async Task<bool?> GetResultAsync(string orderId, CancellationToken cancellationToken)
    {
        var payment = await store.GetAsync<SimulatedPayment>(orderId, cancellationToken);
        return payment is null ? null : ResultOf(payment);
    }

    public string ExplainDecline(decimal amount) => FormattableString.Invariant(
        $"The payment of {amount:N2} was declined, because this shop accepts at most {options.Value.DeclineAbove:N2}.");

    public Task RefundAsync(string orderId, CancellationToken cancellationToken) => Task.CompletedTask;

    private bool? ResultOf(SimulatedPayment payment)
    {
        var isDue = payment.DueAt <= clock.GetUtcNow();
        return isDue ? payment.IsAuthorized : null;
    }
}
