using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

public sealed partial class RecordBuilder<T>
{
    /// <summary>Declares an index, which then stays correct when records change, are deleted or expire.</summary>
    /// <remarks>If records already exist, queries of the index throw until a migration has built it.</remarks>
    /// <param name="index">
    /// The index, such as a <see cref="RecordIndex{T, TValue, TKey}"/>, an <see cref="OrderedIndex{T, TKey}"/> or a
    /// <see cref="UniqueIndex{T, TValue}"/>.
    /// </param>
    /// <exception cref="ArgumentException">
    /// The name is invalid or already declared, or the type of the values or of the sort keys is not supported.
    /// </exception>
    public RecordBuilder<T> Index(RecordIndex<T> index)
    {
        ArgumentNullException.ThrowIfNull(index);
        ValidateIndexName(index.Name);

        // In the index's constructor, a static field would hide this exception in a TypeInitializationException.
        index.Declaration.CheckTypes();
        Options.Indexes[index.Name] = index.Declaration;
        return this;
    }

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
    /// <typeparam name="TEvent">The event type, or a union of event types.</typeparam>
    /// <param name="create">
    /// Returns the first state. It must depend only on the event, because it runs again whenever the history is
    /// replayed.
    /// </param>
    public RecordBuilder<T> StartsWith<TEvent>(Func<TEvent, T> create)
        where TEvent : notnull
    {
        ArgumentNullException.ThrowIfNull(create);
        GetFold().Starts[typeof(TEvent)] = (_, happened) => create((TEvent)happened);
        return this;
    }

    /// <summary>Declares how an event changes a record that exists. The type also needs <see cref="StartsWith"/>.</summary>
    /// <typeparam name="TEvent">The event type, or a union of event types. A fold for the class of a case takes precedence.</typeparam>
    /// <param name="apply">
    /// Returns the next state. It must depend only on its arguments, because it runs again whenever the history is
    /// replayed. When you change it, increase the <see cref="Version"/>.
    /// </param>
    public RecordBuilder<T> Fold<TEvent>(Func<T, TEvent, T> apply)
        where TEvent : notnull
    {
        ArgumentNullException.ThrowIfNull(apply);
        GetFold().Steps[typeof(TEvent)] = (state, happened) => apply((T)state!, (TEvent)happened);
        return this;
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

    private RecordFold GetFold() => Options.Fold ??= new RecordFold();
}
