using System.Text.Json.Serialization;
using AspireRedis.Coordination;

namespace AspireRedis.Puppet.StreamWorkers;

/// <summary>The event that the workers handle.</summary>
public sealed record WorkItem(int Number) : IJsonOnDeserialized
{
    /// <summary>Gets or sets a callback that runs after an event was read and before its handler is called.</summary>
    public static Action? Decoded { get; set; }

    public static StreamTopic<WorkItem> Topic(string key) => new(key, "work-item", 1, WorkItemJson.Default.WorkItem);

    void IJsonOnDeserialized.OnDeserialized() => Decoded?.Invoke();
}

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.SnakeCaseLower)]
[JsonSerializable(typeof(WorkItem))]
public sealed partial class WorkItemJson : JsonSerializerContext;
