using System.Text.Json.Serialization;

namespace AspireRedis.Coordination;

/// <summary>A signal that no <c>WaitFor</c> step has consumed yet.</summary>
/// <param name="Payload">The signal.</param>
/// <param name="ArrivedAt">The time at which Redis appended it to the stream, on Redis's clock.</param>
/// <param name="SignalId">The <see cref="SagaMessage.SignalId"/> of its message.</param>
internal sealed record KeptSignal(SagaPayload Payload, DateTimeOffset ArrivedAt, string? SignalId = null);

/// <summary>The numbers of the kept signals of one type.</summary>
/// <param name="First">The number of the oldest signal.</param>
/// <param name="Count">The number of signals.</param>
/// <param name="MaxBytes">The size of the largest signal; 0 if it is unknown, because an earlier release has written the saga.</param>
internal sealed record SignalRange(int First, int Count, int MaxBytes = 0)
{
    private const int MaxBatchSize = 100;
    private const int MaxBatchBytes = 1024 * 1024;

    /// <summary>Gets the number of these signals that one commit may move.</summary>
    [JsonIgnore]
    public int BatchSize => MaxBytes == 0 ? 1 : Math.Clamp(MaxBatchBytes / MaxBytes, 1, MaxBatchSize);

    public SignalRange Add(int bytes)
    {
        var hasUnknownSizes = Count > 0 && MaxBytes == 0;
        return new SignalRange(First, Count + 1, hasUnknownSizes ? 0 : Math.Max(MaxBytes, bytes));
    }
}
