namespace AspireRedis.Coordination.Tests.Support;

/// <summary>Records the measurements for one stream.</summary>
internal sealed class StreamMeasurements(string stream) : IDisposable
{
    private readonly Telemetry _telemetry = new();

    public double Sum(string name, string? outcome = null)
        => Of(name).Where(m => outcome is null || Equals(m.Tags.GetValueOrDefault("redis.stream.outcome"), outcome)).Sum(m => m.Value);

    public int Count(string name) => Of(name).Count();

    /// <summary>Returns the current value of a gauge.</summary>
    public double? Last(string name, string? partition = null)
    {
        var before = Count(name);
        _telemetry.Observe();
        return Of(name).Skip(before).Where(m => Equals(m.Tags.GetValueOrDefault("messaging.destination.partition.id"), partition))
            .Select(m => (double?)m.Value).LastOrDefault();
    }

    public void Dispose() => _telemetry.Dispose();

    private IEnumerable<(double Value, Dictionary<string, object?> Tags)> Of(string name) => _telemetry.Measurements
        .Where(m => m.Name == name && m.Tags.Contains(new("messaging.destination.name", stream)))
        .Select(m => (m.Value, m.Tags.ToDictionary()));
}
