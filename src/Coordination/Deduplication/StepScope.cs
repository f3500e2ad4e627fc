using System.Buffers.Text;
using System.Reflection;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json;

namespace AspireRedis.Coordination;

/// <summary>
/// Work that may be repeated as a whole, such as the delivery of an event or an HTTP request. Each transaction in it is a step.
/// </summary>
/// <remarks>
/// A step that writes also stores its result under a key of its own. If the work is repeated, the step finds this key, writes nothing, and
/// returns the stored result. Safe for concurrent use.
/// </remarks>
/// <param name="family">The part of the keys that tells operators who wrote them, such as the name of a consumer group.</param>
/// <param name="retentionPeriod">The time for which the results are stored.</param>
internal abstract class StepScope(string family, TimeSpan retentionPeriod) : IDisposable
{
    private static readonly AsyncLocal<StepScope?> s_current = new();

    private Dictionary<(string Subject, string? Site), int>? _counts;
    private volatile bool _hasEnded;

    /// <summary>Gets the scope of the calling code; null if there is none. Tasks that outlive their scope have none.</summary>
    public static StepScope? Current => s_current.Value is { _hasEnded: false } scope ? scope : null;

    public TimeSpan RetentionPeriod => retentionPeriod;

    /// <summary>Gets the text that identifies the work. It is the same in each repetition.</summary>
    protected abstract string Identity { get; }

    /// <summary>Makes this the scope of the calling method and of everything that it calls.</summary>
    public StepScope Enter() => s_current.Value = this;

    /// <summary>Leaves the current scope for the rest of the calling method.</summary>
    public static void Suppress() => s_current.Value = null;

    public void Dispose() => _hasEnded = true;

    /// <summary>Numbers the next step with a subject.</summary>
    /// <param name="subject">The first record of the transaction, its locks, or its name.</param>
    /// <param name="function">The transaction's function; null if the subject is a name that the caller has chosen.</param>
    public Step NextStep(string subject, MethodInfo? function)
    {
        var (site, build) = ($"{function?.DeclaringType?.Name}.{function?.Name}", function?.Module.ModuleVersionId ?? Guid.Empty);
        lock (this)
        {
            _counts ??= [];
            var position = _counts[(subject, null)] = _counts.GetValueOrDefault((subject, null)) + 1;
            var ordinal = _counts[(subject, site)] = _counts.GetValueOrDefault((subject, site)) + 1;
            var label = $"{build:N}"[..Step.BuildLength] + Hash($"{ordinal} {site}", 6) + $"{position:x8}"[^Step.PositionLength..];
            return new Step(subject, ordinal, Encoding.ASCII.GetBytes(label));
        }
    }

    /// <summary>Returns the key of one of the slots in which the steps with a subject store their results.</summary>
    public virtual string KeyOf(string subject, int slot, string partition)
        => $"handled:{partition}:{family}:{Hash($"{Identity}\n{slot}\n{subject}", 16)}";

    /// <summary>Converts the result of a step to bytes.</summary>
    /// <exception cref="InvalidOperationException">The result cannot be restored from JSON.</exception>
    public virtual ValueTask<byte[]> SaveAsync<T>(T result, JsonSerializerOptions json)
    {
        try
        {
            var saved = JsonSerializer.SerializeToUtf8Bytes(result, json.GetTypeInfo(typeof(T)));
            // Otherwise, an unsuitable type would fail only in the rare case that the work is repeated.
            JsonSerializer.Deserialize(saved, json.GetTypeInfo(typeof(T)));
            return new(saved);
        }
        catch (Exception e) when (e is JsonException or NotSupportedException or InvalidOperationException or ArgumentException)
        {
            throw new InvalidOperationException($"The transaction's result must be stored, but a {typeof(T)} cannot be restored from "
                + $"JSON. Return a plain value or a record. {e.Message}", e);
        }
    }

    /// <summary>Restores the result of a step.</summary>
    public virtual T Load<T>(ReadOnlySpan<byte> saved, JsonSerializerOptions json)
        => (T)JsonSerializer.Deserialize(saved, json.GetTypeInfo(typeof(T)))!;

    private static string Hash(string text, int bytes)
        => Base64Url.EncodeToString(SHA256.HashData(Encoding.UTF8.GetBytes(text)).AsSpan(0, bytes));
}
