namespace AspireRedis.Coordination;

/// <summary>
/// Marks a type that wraps an id, as in <c>record struct MemberId(Guid Value) : ITypedId&lt;Guid&gt;</c>. It can then be a
/// <see cref="RecordId"/> or an indexed value, and has exactly the key and the list of the value that it wraps.
/// </summary>
/// <remarks>If the type also converts implicitly to a string, that conversion must return the text of <see cref="Value"/>.</remarks>
/// <typeparam name="TValue">A string, a <see cref="Guid"/>, an <see cref="int"/> or a <see cref="long"/>.</typeparam>
public interface ITypedId<out TValue>
{
    /// <summary>Gets the wrapped value.</summary>
    TValue Value { get; }
}
