using System.Globalization;
using AspireRedis.Coordination;

namespace AspireRedis.Hosting.Rows;

/// <summary>Shows the failovers and switchovers that the AppHost's own connection has followed.</summary>
internal sealed class FailoverRow(string redis) : StatusRow($"{redis}-failovers", "Failovers", "ArrowSwap", "servers")
{
    // The length of each failover by its time; null if it is unknown.
    private readonly SortedList<DateTimeOffset, TimeSpan?> _failovers = [];

    public void AddChangeOfRegion() => _failovers[DateTimeOffset.UtcNow] = null;

    public async Task UpdateAsync(RedisDeployment deployment, CancellationToken cancellationToken)
    {
        // A connection measures a failover by the commands that it delays, so each primary must get some.
        await deployment.WaitUntilStartedAsync(cancellationToken);
        var pings = deployment.Primaries.Select(
            primary => primary.RunAsync(key: null, database => database.PingAsync(), repeatable: true, CancellationToken.None));
        await Task.WhenAll(pings).WaitAsync(cancellationToken);
        foreach (var report in deployment.Primaries.SelectMany(primary => primary.Route?.Observer.Recent ?? []))
        {
            _failovers[report.At] = report.Blackout;
        }

        Figures = $"failovers {_failovers.Count}";
        Problem = null;
        if (_failovers.Count == 0)
        {
            return;
        }

        var (at, length) = _failovers.Last();
        Figures += $", last at {at.ToLocalTime():HH:mm:ss}";
        Problem = DateTimeOffset.UtcNow - at < PeakPeriod ? "New primary" : null;
        if (length is not null)
        {
            Figures += string.Create(CultureInfo.InvariantCulture, $", took {length.Value.TotalSeconds:0.0} s");
        }
    }
}
