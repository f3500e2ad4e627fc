using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>The exception that is thrown when a transaction exceeds <see cref="TransactionOptions.Timeout"/>. It commits nothing.</summary>
public sealed class TransactionTimeoutException : CoordinationException
{
    /// <summary>Initializes a new instance of the <see cref="TransactionTimeoutException"/> class.</summary>
    /// <param name="timeout">The timeout of the transaction.</param>
    public TransactionTimeoutException(TimeSpan timeout)
        : base(WriteOutcome.NotApplied, FailureCause.Timeout, $"The transaction did not finish within {timeout}, so nothing was committed.")
    {
    }
}

/// <summary>
/// The exception that is thrown when Redis rejects a transaction. It commits nothing. A retry can help if Redis is out of memory or disk
/// space, but not if the user lacks a permission, for example.
/// </summary>
public sealed class TransactionRejectedException : CoordinationException
{
    /// <summary>Initializes a new instance of the <see cref="TransactionRejectedException"/> class.</summary>
    /// <param name="innerException">The server's error.</param>
    public TransactionRejectedException(RedisServerException innerException)
        : base(WriteOutcome.NotApplied, RedisFailure.IsOutage(innerException) ? FailureCause.Outage : FailureCause.Caller,
            $"Redis rejected the transaction, so nothing was committed: {innerException?.Message}", innerException)
    {
    }
}
