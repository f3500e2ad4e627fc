using System.Collections.Concurrent;
using System.Reflection;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;

namespace AspireRedis.Coordination;

/// <summary>Refuses a collection whose class or comparer JSON would lose. Safe for concurrent use.</summary>
/// <param name="declared">The declared type of the collection.</param>
internal sealed class CollectionCheck(JsonTypeInfo declared)
{
    private static readonly ConcurrentDictionary<Type, PropertyInfo?> s_comparerProperties = new();

    private object? _restored;

    /// <exception cref="InvalidOperationException">The collection would differ after a JSON round trip.</exception>
    public void Check(object collection)
    {
        var type = collection.GetType();
        if (Reflected.WrappedCollectionOf(type)?.GetValue(collection) is { } wrapped)
        {
            Check(wrapped);
            return;
        }

        ThrowIfDerived(type);
        if (ComparerOf(collection) is { } comparer && !IsRestored(comparer))
        {
            throw new InvalidOperationException(
                $"A {type} would be restored without its comparer. Use the default comparer and normalize the keys, "
                + "or declare a derived class whose constructor sets the comparer.");
        }
    }

    private static object? ComparerOf(object collection)
        => s_comparerProperties.GetOrAdd(collection.GetType(), Reflected.ComparerPropertyOf)?.GetValue(collection);

    private void ThrowIfDerived(Type type)
    {
        // The compiler generates the classes of collection expressions and iterators.
        var isGenerated = type.Name.StartsWith('<');
        if (type != declared.Type && !type.IsArray && !isGenerated && !Reflected.IsOfFramework(type))
        {
            throw new InvalidOperationException(
                $"A {type} would be restored as a {declared.Type}. Copy its items into a plain collection.");
        }
    }

    private bool IsRestored(object? comparer)
    {
        var empty = declared.Kind == JsonTypeInfoKind.Enumerable ? "[]" : "{}";
        _restored ??= JsonSerializer.Deserialize(empty, declared)!;
        var restored = ComparerOf(_restored);
        if (ReferenceEquals(restored, EqualityComparer<string>.Default)
            && ReferenceEquals(comparer, StringComparer.Ordinal))
        {
            return true;
        }

        // A set in a property such as IEnumerable<T> is only a sequence of items.
        return restored is null || Equals(comparer, restored);
    }
}
