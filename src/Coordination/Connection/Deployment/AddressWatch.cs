using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Reports a connection string that names other servers than at the start of this instance. Safe for concurrent use.</summary>
/// <param name="initial">The connection string that the instance has connected with.</param>
/// <param name="logger">The logger.</param>
internal sealed class AddressWatch(string initial, ILogger<AddressWatch> logger)
{
    private readonly string _used = AddressOf(initial);
    private volatile Difference? _difference;

    /// <summary>Gets the finding about the difference; null if there is none.</summary>
    public Finding? Finding => _difference?.Finding;

    /// <summary>Returns true if a connection string names the servers in use. Otherwise, reports the difference.</summary>
    /// <exception cref="ArgumentException">The connection string is invalid.</exception>
    public bool Accepts(string connectionString)
    {
        var configured = AddressOf(connectionString);
        if (configured == _used)
        {
            _difference = null;
            return true;
        }

        var text = $"The connection string now names '{configured}', but this instance still uses '{_used}'.";
        var finding = new Finding(FindingSeverity.Warning, "Changed address", "changed-address", text)
        {
            Remedy = "Restart all instances, or undo the change.",
        };
        if (Interlocked.Exchange(ref _difference, new Difference(configured, finding))?.Address != configured)
        {
            logger.LogWarning("{Problem}", finding.ToString());
        }

        return false;
    }

    /// <summary>Returns the parts of a connection string that select the data. They contain no password.</summary>
    private static string AddressOf(string connectionString)
    {
        var options = RedisConnectionString.Parse(connectionString);
        var parts = options.EndPoints.Select(EndPointCollection.ToString).Order(StringComparer.Ordinal).ToList();
        if (!string.IsNullOrEmpty(options.ServiceName))
        {
            parts.Add($"serviceName={options.ServiceName}");
        }

        if (options.DefaultDatabase > 0)
        {
            parts.Add($"defaultDatabase={options.DefaultDatabase}");
        }

        return string.Join(',', parts);
    }

    private sealed record Difference(string Address, Finding Finding);
}
