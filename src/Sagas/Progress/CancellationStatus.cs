using System.Text.Json.Serialization;

namespace AspireRedis.Coordination;

/// <summary>Specifies the result of a request to cancel a saga.</summary>
[JsonConverter(typeof(JsonStringEnumConverter<CancellationStatus>))]
public enum CancellationStatus
{
    /// <summary>Redis has no such request.</summary>
    None,

    /// <summary>
    /// The request waits for a worker, the outcome of a step, or the end of a round. It can still become <see cref="TooLate"/>.
    /// If an error delays it, <see cref="SagaInfo.Error"/> has that error.
    /// </summary>
    Waiting,

    /// <summary>The saga is ending early, or has done so. Its work is undone unless it is final.</summary>
    Accepted,

    /// <summary>The request has no effect, because the last step has succeeded.</summary>
    TooLate,
}
