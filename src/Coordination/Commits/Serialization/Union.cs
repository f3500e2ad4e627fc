using System.Collections.Concurrent;
using System.Reflection;
using System.Runtime.CompilerServices;

namespace AspireRedis.Coordination;

/// <summary>Takes apart and creates the values of a C# union. Immutable and safe for concurrent use.</summary>
internal sealed class Union
{
    private static readonly ConcurrentDictionary<Type, Union?> s_unions = new();

    private readonly PropertyInfo? _value;

    // For each case, the constructors that lead from it through any nested unions to this one.
    private readonly Dictionary<Type, ConstructorInfo[]> _constructors = [];

    private Union(Type type)
    {
        _value = type.GetProperty("Value");
        AddCases(type, outer: []);
    }

    /// <summary>Gets the types of the cases. A nested union is replaced by its own cases.</summary>
    public IReadOnlyCollection<Type> Cases => _constructors.Keys;

    /// <summary>Returns null if the type is not a union.</summary>
    public static Union? Of(Type type) => s_unions.GetOrAdd(type, static type => Is(type) ? new Union(type) : null);

    /// <summary>Returns null unless the type was declared with <c>union</c>, or is another struct that acts as one.</summary>
    public static Union? OfStruct(Type type) => type.IsValueType ? Of(type) : null;

    /// <summary>Returns the case that a value of this union holds; null if it holds none.</summary>
    public object? Unwrap(object union)
    {
        var value = _value?.GetValue(union);
        return value is not null && Of(value.GetType()) is { } nested ? nested.Unwrap(value) : value;
    }

    /// <summary>Returns the value of this union that holds a case.</summary>
    public object Wrap(object value)
    {
        var constructors = _constructors.GetValueOrDefault(value.GetType())
            ?? _constructors.First(known => known.Key.IsInstanceOfType(value)).Value;
        foreach (var constructor in constructors)
        {
            value = constructor.Invoke([value]);
        }

        return value;
    }

    private static bool Is(Type type) => type.IsDefined(typeof(UnionAttribute), inherit: false);

    private void AddCases(Type union, ConstructorInfo[] outer)
    {
        if (outer.Any(constructor => constructor.DeclaringType == union))
        {
            return;
        }

        foreach (var constructor in union.GetConstructors())
        {
            if (constructor.GetParameters() is not [{ ParameterType: var declared }])
            {
                continue;
            }

            var type = Nullable.GetUnderlyingType(declared) ?? declared;
            if (Is(type))
            {
                AddCases(type, [constructor, .. outer]);
            }
            else
            {
                _constructors.TryAdd(type, [constructor, .. outer]);
            }
        }
    }
}
