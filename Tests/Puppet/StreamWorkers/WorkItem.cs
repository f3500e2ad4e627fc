using System.Text.Json.Serialization;
using AspireRedis.Coordination;

namespace AspireRedis.Puppet.StreamWorkers;

/// <summary>The event that the workers handle.</summary>
[RedisName("work-item")]
public sealed record WorkItem(int Number) : IJsonOnDeserialized
{
    /// <summary>Gets or sets a callback that runs after an event was read and before its handler is called.</summary>
    public static Action? Decoded { get; set; }

    void IJsonOnDeserialized.OnDeserialized() => Decoded?.Invoke();
}

/// <summary>Counts how often a <see cref="WorkItem"/> has taken effect.</summary>
[RedisName("work-count")]
public sealed record WorkCount(int Value)
{
    public static string IdOf(string stream, int number) => $"{stream}/{number}";
}
