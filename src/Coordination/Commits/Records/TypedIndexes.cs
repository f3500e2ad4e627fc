namespace AspireRedis.Coordination;

/// <summary>An index of a record type. Keep it in a static field, and declare it with <see cref="RecordBuilder{T}.Index"/>.</summary>
/// <remarks>
/// <para>
/// The name consists of ASCII letters, digits and hyphens. Choose a new name if you change how values or sort keys are computed.
/// If a function returns null, the index leaves the record out.
/// </para>
/// <para>
/// A value is a string, an integer, a <see cref="bool"/>, an enum, a <see cref="Guid"/>, a <see cref="DateOnly"/> or an
/// <see cref="ITypedId{TValue}"/>. Values are compared exactly, including case.
/// </para>
/// <para>
/// A sort key is a number, an enum, a date, a time or a <see cref="TimeSpan"/>. Numbers are precise to 15 digits, and a write
/// fails for an integer of 2^53 or more. Instants within one millisecond are sorted by id. A <see cref="DateTime"/> is compared by
/// its wall clock, as in C#, so prefer a <see cref="DateTimeOffset"/> for an instant.
/// </para>
/// </remarks>
/// <typeparam name="T">The record type. In a hierarchy, this is the base type.</typeparam>
public abstract class RecordIndex<T>
    where T : class
{
    private protected RecordIndex(string name)
    {
        ArgumentNullException.ThrowIfNull(name);
        Declaration = new RecordIndex(name, typeof(T));
    }

    /// <summary>Gets the name under which Redis stores the index.</summary>
    public string Name => Declaration.Name;

    internal RecordIndex Declaration { get; private protected init; }
}

/// <summary>An index that lists the records with a given value, sorted by id as text, so that 12 comes before 9.</summary>
/// <inheritdoc cref="RecordIndex{T}" path="/remarks"/>
/// <typeparam name="T">The record type. In a hierarchy, this is the base type.</typeparam>
/// <typeparam name="TValue">The type of the values.</typeparam>
public sealed class RecordIndex<T, TValue> : RecordIndex<T>
    where T : class
{
    /// <summary>Initializes an index of the records with a given value.</summary>
    /// <param name="name">The name, of ASCII letters, digits and hyphens.</param>
    /// <param name="value">Returns the value of a record, or null to leave it out.</param>
    public RecordIndex(string name, Func<T, TValue?> value)
        : base(name)
        => Declaration = Declaration.WithValue(value);
}

/// <summary>An index that lists the records with a given value, sorted by a key and then by id.</summary>
/// <inheritdoc cref="RecordIndex{T}" path="/remarks"/>
/// <typeparam name="T">The record type. In a hierarchy, this is the base type.</typeparam>
/// <typeparam name="TValue">The type of the values.</typeparam>
/// <typeparam name="TKey">The type of the sort keys.</typeparam>
public sealed class RecordIndex<T, TValue, TKey> : RecordIndex<T>
    where T : class
    where TKey : struct, IComparable
{
    /// <summary>Initializes a sorted index of the records with a given value.</summary>
    /// <param name="name">The name, of ASCII letters, digits and hyphens.</param>
    /// <param name="value">Returns the value of a record, or null to leave it out.</param>
    /// <param name="orderBy">Returns the sort key of a record, or null to leave it out.</param>
    public RecordIndex(string name, Func<T, TValue?> value, Func<T, TKey?> orderBy)
        : base(name)
        => Declaration = Declaration.WithValue(value).WithOrder(orderBy);
}

/// <summary>An index that lists all records of a type, sorted by id as text, so that 12 comes before 9.</summary>
/// <remarks>To sort by a number, make it the sort key of an <see cref="OrderedIndex{T, TKey}"/>.</remarks>
/// <param name="name">The name, of ASCII letters, digits and hyphens.</param>
/// <typeparam name="T">The record type. In a hierarchy, this is the base type.</typeparam>
public sealed class OrderedIndex<T>(string name) : RecordIndex<T>(name)
    where T : class;

/// <summary>An index that lists all records of a type, sorted by a key and then by id.</summary>
/// <inheritdoc cref="RecordIndex{T}" path="/remarks"/>
/// <typeparam name="T">The record type. In a hierarchy, this is the base type.</typeparam>
/// <typeparam name="TKey">The type of the sort keys.</typeparam>
public sealed class OrderedIndex<T, TKey> : RecordIndex<T>
    where T : class
    where TKey : struct, IComparable
{
    /// <summary>Initializes a sorted index of all records.</summary>
    /// <param name="name">The name, of ASCII letters, digits and hyphens.</param>
    /// <param name="orderBy">Returns the sort key of a record, or null to leave it out.</param>
    public OrderedIndex(string name, Func<T, TKey?> orderBy)
        : base(name)
        => Declaration = Declaration.WithOrder(orderBy);
}

/// <summary>
/// An index of a value that only one record may have. A type with several partitions needs a
/// <see cref="UniquePerPartitionKeyIndex{T, TValue}"/> instead.
/// </summary>
/// <inheritdoc cref="RecordIndex{T}" path="/remarks"/>
/// <typeparam name="T">The record type. In a hierarchy, this is the base type.</typeparam>
/// <typeparam name="TValue">The type of the values.</typeparam>
public sealed class UniqueIndex<T, TValue> : RecordIndex<T>
    where T : class
{
    /// <summary>Initializes an index of a unique value.</summary>
    /// <param name="name">The name, of ASCII letters, digits and hyphens.</param>
    /// <param name="value">Returns the value of a record, or null to leave it out.</param>
    public UniqueIndex(string name, Func<T, TValue?> value)
        : base(name)
        => Declaration = Declaration.WithValue(value) with { IsUnique = true };
}

/// <summary>An index of a value that is unique among the records whose ids are equal up to the first slash, such as a tenant's.</summary>
/// <inheritdoc cref="RecordIndex{T}" path="/remarks"/>
/// <typeparam name="T">The record type. In a hierarchy, this is the base type.</typeparam>
/// <typeparam name="TValue">The type of the values.</typeparam>
public sealed class UniquePerPartitionKeyIndex<T, TValue> : RecordIndex<T>
    where T : class
{
    /// <summary>Initializes an index of a value that is unique for each partition key.</summary>
    /// <param name="name">The name, of ASCII letters, digits and hyphens.</param>
    /// <param name="value">Returns the value of a record, or null to leave it out.</param>
    public UniquePerPartitionKeyIndex(string name, Func<T, TValue?> value)
        : base(name)
        => Declaration = Declaration.WithValue(value) with { IsUnique = true, IsPerPartitionKey = true };
}
