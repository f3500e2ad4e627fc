using System.Globalization;
using System.Runtime.CompilerServices;

namespace AspireRedis.Coordination;

/// <summary>
/// The id of a record and its history. A string, a <see cref="Guid"/>, an integer and an <see cref="ITypedId{TValue}"/> convert
/// to it implicitly.
/// </summary>
/// <remarks>Redis stores each id as text, so <c>42</c> and <c>"42"</c> are the same id. The method that gets an id checks it.</remarks>
[Union]
public readonly record struct RecordId : IUnion
{
    /// <summary>Initializes an id from a text of 1 to 512 bytes.</summary>
    public RecordId(string id) => Text = id;

    /// <summary>Initializes an id with the text of <see cref="Guid.ToString()"/>, which has hyphens and small letters.</summary>
    public RecordId(Guid id) => Text = id.ToString();

    /// <summary>Initializes an id with the digits of a number, in the invariant culture.</summary>
    public RecordId(long id) => Text = id.ToString(CultureInfo.InvariantCulture);

    /// <summary>Initializes an id from the value that a typed id wraps.</summary>
    public RecordId(ITypedId<string> id) => this = id is null ? default : new RecordId(id.Value);

    /// <inheritdoc cref="RecordId(ITypedId{string})"/>
    public RecordId(ITypedId<Guid> id) => this = id is null ? default : new RecordId(id.Value);

    /// <inheritdoc cref="RecordId(ITypedId{string})"/>
    public RecordId(ITypedId<int> id) => this = id is null ? default : new RecordId(id.Value);

    /// <inheritdoc cref="RecordId(ITypedId{string})"/>
    public RecordId(ITypedId<long> id) => this = id is null ? default : new RecordId(id.Value);

    /// <summary>Gets the text of the id; null if it was created from null.</summary>
    public object? Value => Text;

    /// <summary>Gets the text. It is null if the caller has passed null, which the checks of ids refuse.</summary>
    internal string Text { get; }

    /// <summary>Converts a text to an id.</summary>
    // Without this operator, the literal null would match several constructors.
    public static implicit operator RecordId(string id) => new(id);

    /// <summary>Returns the text under which Redis stores the id, and which a query returns as its key.</summary>
    public override string ToString() => Text ?? "";
}
