using static AspireRedis.Coordination.FindingSeverity;

namespace AspireRedis.Coordination;

/// <summary>Describes the troubles of a whole service, and of its connection to Redis.</summary>
internal static class ServiceFindings
{
    /// <summary>Gets the one finding for everything that cannot reach Redis. All releases and the page's scripts know its key.</summary>
    public static Finding Outage { get; } = new(Failure, "Unavailable", "outage", "Redis is unavailable.")
    {
        Runbook = "no-primary",
        View = "servers",
    };

    /// <summary>Returns whether an exception means that Redis cannot be reached.</summary>
    /// <remarks>The message of such an exception contains hundreds of bytes of the client's diagnostics. The log has them.</remarks>
    public static bool IsOutage(Exception failure) => RedisFailure.IsOutage(failure) && RedisFailure.Of(failure) != RedisFailureKind.Final;

    /// <summary>Returns the finding for background work that has thrown an exception; <see cref="Outage"/> if that is the cause.</summary>
    public static Finding OfFailedWork(string key, string text, Exception failure)
        => IsOutage(failure) ? Outage : new Finding(Warning, "Failing", key, text) { Error = Finding.ErrorOf(failure) };

    /// <param name="service">The name of a service that has no running instance.</param>
    /// <param name="idleWork">The names of its groups and jobs that no other service runs.</param>
    /// <param name="isExpected">true if it has neither endpoints nor background work, so that nothing waits for it.</param>
    public static Finding OfStopped(string service, IReadOnlyList<string> idleWork, bool isExpected)
    {
        var key = $"stopped:{service}";
        if (isExpected)
        {
            return new Finding(Notice, "Ended", key, $"The program {service} has ended. It has no groups, jobs or endpoints.")
            {
                Remedy = "If it will not return, choose Forget.",
            };
        }

        var text = $"The service {service} is not running, so it answers no requests.";
        if (idleWork.Count > 0)
        {
            text += $" These groups and jobs are idle: {string.Join(", ", idleWork)}.";
        }

        return new Finding(Failure, "Not running", key, text)
        {
            Remedy = "Start it. If it will not return, choose Forget.",
            Runbook = "service-missing",
        };
    }

    /// <summary>Returns the finding for a service whose streams and dead letters may not all be known yet.</summary>
    public static Finding OfSearching(string service)
        => new(Notice, "Checking", $"searching:{service}", $"The service {service} has not looked for the work of earlier releases yet.");
}
