namespace AspireRedis.Coordination;

/// <summary>Describes the troubles of a whole service, and of its connection to Redis.</summary>
internal static class ServiceFindings
{
    /// <summary>Gets the one finding for everything that cannot reach Redis.</summary>
    public static Finding Outage { get; } = new(FindingSeverity.Failure, "Unavailable", "outage", HealthProblem.Outage)
    {
        Runbook = "no-primary",
        View = "servers",
    };

    /// <summary>Returns the finding for a message of background work. Its first colon, if it has one, introduces an error.</summary>
    public static Finding OfWork(string message)
    {
        if (message == HealthProblem.Outage)
        {
            return Outage;
        }

        var parts = message.Split(": ", 2);
        return new Finding(FindingSeverity.Warning, "Failing", parts[0], parts[0]) { Error = parts.ElementAtOrDefault(1) };
    }

    /// <summary>Returns the finding for a part, such as "stream mails", whose state is unknown.</summary>
    public static Finding OfUnreadable(string part, string reason, string view)
    {
        if (reason == HealthProblem.Outage)
        {
            return Outage;
        }

        var text = $"The {part} cannot be read";
        return new Finding(FindingSeverity.Failure, "Unavailable", text, text) { Error = reason, View = view };
    }

    /// <param name="service">The name of a service that has no running instance.</param>
    /// <param name="idleWork">The names of its groups and jobs that no other service runs.</param>
    public static Finding OfStopped(string service, IReadOnlyList<string> idleWork)
    {
        var text = $"The service {service} is not running, so it answers no requests.";
        if (idleWork.Count > 0)
        {
            text += $" These groups and jobs are idle: {string.Join(", ", idleWork)}.";
        }

        return new Finding(FindingSeverity.Failure, "Not running", $"The service {service}", text)
        {
            Remedy = "Start it. If it will not return, choose Forget.",
            Runbook = "service-missing",
        };
    }
}
