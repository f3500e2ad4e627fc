namespace AspireRedis.Coordination;

/// <summary>A job that runs at the times of a cron expression, on one instance at a time.</summary>
/// <remarks>
/// Each attempt creates a new job object in its own service scope. The constructor can request the <see cref="ILease"/> that the instance
/// holds, for example to pass its fencing token to a database.
/// </remarks>
public interface IRecurringJob
{
    /// <summary>Runs the job for one occurrence.</summary>
    /// <param name="occurrence">The scheduled time, in the time zone of the job. It is the same in each attempt.</param>
    /// <param name="cancellationToken">
    /// The token to monitor for cancellation requests. It is cancelled when the host stops, the lease is lost, or the attempt exceeds
    /// <see cref="RecurringJobOptions.TimeLimit"/>.
    /// </param>
    Task RunAsync(DateTimeOffset occurrence, CancellationToken cancellationToken);
}
