namespace AspireRedis.Coordination;

/// <summary>A signal that no <c>WaitFor</c> step has consumed yet.</summary>
/// <param name="Payload">The signal.</param>
/// <param name="ArrivedAt">The time at which Redis appended it to the stream, on Redis's clock.</param>
/// <param name="SignalId">The <see cref="SagaMessage.SignalId"/> of its message.</param>
internal sealed record KeptSignal(SagaPayload Payload, DateTimeOffset ArrivedAt, string? SignalId = null);

/// <summary>The numbers of the kept signals of one type.</summary>
internal sealed record SignalRange(int First, int Count);
