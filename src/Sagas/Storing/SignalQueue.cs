using System.Text;
using System.Text.Json;

namespace AspireRedis.Coordination;

/// <summary>Reads and changes the signals of one saga in a transaction.</summary>
/// <remarks>Signals and their ids are outside the saga's record, so the cost of a signal does not depend on their number.</remarks>
internal sealed class SignalQueue(SagaStore store, Transaction tx, string id, SagaRecord saga)
{
    private const int MaxSignals = 100_000;

    private static readonly TimeSpan s_deduplicationPeriod = TimeSpan.FromDays(7);

    private string Key => store.KeyOf(id, "signals");

    /// <summary>Returns true if the saga has already received a signal with this id, unless it has rejected this very message.</summary>
    public async Task<bool> HasReceivedAsync(string signalId, string tag)
    {
        var key = KeyOfId(signalId);
        tx.Assume(key, StoredValue.Missing);
        if (await tx.ReadAsync(key).ConfigureAwait(false) is not { } stored)
        {
            return false;
        }

        var parts = Encoding.UTF8.GetString(stored.Span).Split(' ');
        if (parts is [_, var rejectedTag] && rejectedTag == tag)
        {
            return false;
        }

        // The key can outlive its saga, and must not hide a signal from a later saga with the same id.
        var seed = parts[0];
        return seed.Length == 0 || seed == saga.Seed;
    }

    /// <summary>Notes the one message that becomes the dead letter of a signal. Other messages with its id count as repetitions.</summary>
    public void Reject(string signalId, string tag)
        => tx.Write(KeyOfId(signalId), Encoding.UTF8.GetBytes($"{saga.Seed} {tag}"), s_deduplicationPeriod);

    /// <summary>Removes a batch of signals. Sends those with an id to the saga again, so that it rejects them like late ones.</summary>
    public void ResendBatch()
    {
        var batchSize = saga.SignalBatchSize;
        for (var i = 0; i < batchSize && saga.SignalsToReject.Any(); i++)
        {
            var (type, range) = saga.SignalsToReject.First();
            var address = AddressOf(type, range.First);
            tx.Defer(address, () => ResendAsync(address));
            ForgetOldest(type, range);
        }
    }

    /// <exception cref="PermanentFailureException">The saga already has too many signals of this type.</exception>
    public void Add(string signalId, KeptSignal signal)
    {
        var type = signal.Payload.Type;
        var range = saga.Signals.GetValueOrDefault(type) ?? new SignalRange(0, 0);
        if (range.Count >= MaxSignals)
        {
            throw new PermanentFailureException($"The saga already has {MaxSignals} unconsumed signals of the type '{type}'.");
        }

        var json = JsonSerializer.SerializeToUtf8Bytes(signal, SagaJson.Default.KeptSignal);
        tx.Write(AddressOf(type, range.First + range.Count), json);
        tx.Write(KeyOfId(signalId), Encoding.UTF8.GetBytes(saga.Seed ?? ""), s_deduplicationPeriod);
        saga.Signals[type] = range.Add(json.Length);
    }

    /// <summary>Removes and returns the oldest signal of a type; null if none has arrived by the deadline.</summary>
    public async Task<KeptSignal?> TakeAsync(string type, DateTimeOffset? deadline)
    {
        if (!saga.Signals.TryGetValue(type, out var range))
        {
            return null;
        }

        var address = AddressOf(type, range.First);
        var json = await tx.ReadAsync(address).ConfigureAwait(false)
            ?? throw new InvalidDataException($"A signal '{type}' was deleted from '{Key}'.");
        var signal = JsonSerializer.Deserialize(json.Span, SagaJson.Default.KeptSignal)!;
        if (signal.ArrivedAt > deadline)
        {
            return null;
        }

        tx.Write(address, value: null);
        ForgetOldest(type, range);
        return signal;
    }

    public void Clear()
    {
        if (saga.Signals.Count > 0)
        {
            tx.Write(Key, value: null);
            saga.Signals.Clear();
        }
    }

    private void ForgetOldest(string type, SignalRange range)
    {
        saga.Signals.Remove(type);
        if (range.Count > 1)
        {
            saga.Signals[type] = range with { First = range.First + 1, Count = range.Count - 1 };
        }
    }

    private async Task ResendAsync(HashField address)
    {
        if (await tx.ReadAsync(address).ConfigureAwait(false) is not { } json)
        {
            return;
        }

        tx.Write(address, value: null);
        var signal = JsonSerializer.Deserialize(json.Span, SagaJson.Default.KeptSignal)!;
        if (signal.SignalId is null)
        {
            return;
        }

        var message = SagaMessage.Create(id, SagaCommand.Signal) with { SignalId = signal.SignalId, Payload = signal.Payload };
        Reject(signal.SignalId, message.Tag);
        store.Send(tx, message);
    }

    private HashField AddressOf(string type, int number) => new(Key, $"{type}:{number}");

    private string KeyOfId(string signalId) => $"{store.KeyOf(id, "signal-id")}:{signalId}";
}
