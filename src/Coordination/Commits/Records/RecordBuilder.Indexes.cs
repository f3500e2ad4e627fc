using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

public sealed partial class RecordBuilder<T>
{
    /// <summary>Declares an index that lists and counts the records with a given value; see <see cref="IRedisStore"/>.</summary>
    /// <remarks>If records already exist, queries of the index throw until a migration has built it.</remarks>
    /// <typeparam name="TValue">A string, an integer, a <see cref="bool"/>, an enum, a <see cref="Guid"/> or a date.</typeparam>
    /// <param name="name">
    /// The name, of ASCII letters, digits and hyphens. Choose a new name if you change how values or sort keys are
    /// computed.
    /// </param>
    /// <param name="value">
    /// Returns the value to index, or null to leave the record out of the index. Values are compared exactly, including
    /// case.
    /// </param>
    /// <param name="orderBy">
    /// Returns the sort key: a number or a time, or null to leave the record out. Numbers are precise to 15 digits, and
    /// times to the millisecond. Integers of 2^53 or more, such as ticks, are refused. Without this function, records
    /// are ordered by id.
    /// </param>
    /// <exception cref="ArgumentException">The name is invalid or already declared, or the type of the value is not supported.</exception>
    public RecordBuilder<T> Index<TValue>(string name, Func<T, TValue> value, Func<T, object?>? orderBy = null)
        => Add(ByValue(name, value), orderBy);

    /// <summary>Declares an index that lists all records of the type, sorted by one key.</summary>
    /// <inheritdoc cref="Index"/>
    public RecordBuilder<T> OrderedIndex(string name, Func<T, object?>? orderBy = null)
        => Add(new RecordIndex(name), orderBy);

    /// <summary>Declares a value that only one record may have; see <see cref="IRedisTransaction.FindAsync"/>.</summary>
    /// <remarks>A type with several partitions needs <see cref="UniquePerPartitionKey"/> instead.</remarks>
    /// <inheritdoc cref="Index"/>
    public RecordBuilder<T> Unique<TValue>(string name, Func<T, TValue> value)
        => Add(ByValue(name, value) with { IsUnique = true }, orderBy: null);

    /// <summary>Declares a value that is unique among the records whose ids are equal up to the first slash, such as a tenant's.</summary>
    /// <inheritdoc cref="Index"/>
    public RecordBuilder<T> UniquePerPartitionKey<TValue>(string name, Func<T, TValue> value)
        => Add(ByValue(name, value) with { IsUnique = true, IsPerPartitionKey = true }, orderBy: null);

    /// <summary>Removes an index that earlier code has declared. Its name can never be used again.</summary>
    /// <remarks>
    /// As soon as this code writes the type, queries of the index throw in all instances. All instances can still write.
    /// </remarks>
    /// <param name="name">The name of the index.</param>
    /// <exception cref="ArgumentException">The name is invalid or already declared.</exception>
    public RecordBuilder<T> RemoveIndex(string name)
    {
        ValidateIndexName(name);
        Options.RemovedIndexes.Add(name);
        return this;
    }

    /// <summary>
    /// Declares an event that can create a record. The record then has a history, and changes only through its events.
    /// </summary>
    /// <remarks>See <see cref="IRedisTransaction.AppendAsync"/>.</remarks>
    /// <param name="create">
    /// Returns the first state. It must depend only on the event, because it runs again whenever the history is
    /// replayed.
    /// </param>
    public RecordBuilder<T> StartsWith<TEvent>(Func<TEvent, T> create)
        where TEvent : class
    {
        ArgumentNullException.ThrowIfNull(create);
        GetFold().Starts[typeof(TEvent)] = (_, happened) => create((TEvent)happened);
        return this;
    }

    /// <summary>Declares how an event changes a record that exists. The type also needs <see cref="StartsWith"/>.</summary>
    /// <param name="apply">
    /// Returns the next state. It must depend only on its arguments, because it runs again whenever the history is
    /// replayed. When you change it, increase the <see cref="Version"/>.
    /// </param>
    public RecordBuilder<T> Fold<TEvent>(Func<T, TEvent, T> apply)
        where TEvent : class
    {
        ArgumentNullException.ThrowIfNull(apply);
        GetFold().Steps[typeof(TEvent)] = (state, happened) => apply((T)state!, (TEvent)happened);
        return this;
    }

    private static RecordIndex ByValue<TValue>(string name, Func<T, TValue> value)
    {
        ArgumentNullException.ThrowIfNull(value);
        var type = Nullable.GetUnderlyingType(typeof(TValue)) ?? typeof(TValue);
        var isExact = Type.GetTypeCode(type) is (>= TypeCode.Boolean and <= TypeCode.UInt64) or TypeCode.String;
        if (!isExact && type != typeof(Guid) && type != typeof(DateOnly))
        {
            throw new ArgumentException(
                $"The index '{name}' cannot compare values of type {type}. Return a string, an integer, a bool, "
                + "an enum, a Guid or a DateOnly. To sort by a number or a time, use OrderedIndex.",
                nameof(value));
        }

        return new RecordIndex(name)
        {
            ValueType = type,
            ValueOf = record => value((T)record),
        };
    }

    private void ValidateIndexName(string name)
    {
        ArgumentException.ThrowIfNullOrEmpty(name);
        InputLimits.CheckName(name, "The name of an index");
        var isValid = name.All(character => char.IsAsciiLetterOrDigit(character) || character == '-');
        if (!isValid || Options.Indexes.ContainsKey(name) || Options.RemovedIndexes.Contains(name))
        {
            throw new ArgumentException(
                $"Each declared or removed index of {typeof(T)} needs its own name of letters, digits and hyphens, "
                + $"unlike '{name}'.");
        }
    }

    private RecordBuilder<T> Add(RecordIndex index, Func<T, object?>? orderBy)
    {
        ValidateIndexName(index.Name);
        if (orderBy is not null)
        {
            index = index with { OrderOf = record => orderBy((T)record) };
        }

        Options.Indexes[index.Name] = index;
        return this;
    }

    private RecordFold GetFold() => Options.Fold ??= new RecordFold();
}
