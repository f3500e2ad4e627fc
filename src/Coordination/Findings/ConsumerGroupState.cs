using System.Text.Json.Serialization;

namespace AspireRedis.Coordination;

/// <summary>Specifies how a consumer group is doing, for people who watch it. If several states apply, the last one counts.</summary>
/// <remarks>These are early hints with fixed limits. The health check <c>consumers</c> has higher limits, which you can set.</remarks>
[JsonConverter(typeof(JsonStringEnumConverter<ConsumerGroupState>))]
public enum ConsumerGroupState
{
    /// <summary>The group is a version of a projection that no instance runs. It is kept for an hour, in case of a rollback.</summary>
    Unused,

    /// <summary>The group has no unfinished events.</summary>
    UpToDate,

    /// <summary>The group has unfinished events, and keeps up with them.</summary>
    Working,

    /// <summary>The lag is above 1,000, or an unfinished event is older than 10 s.</summary>
    Delayed,

    /// <summary>Events have waited for more than 10 s without a call from any consumer.</summary>
    NotReading,

    /// <summary>An operator has paused the group.</summary>
    Paused,

    /// <summary>No running instance has the group.</summary>
    NoInstance,
}
