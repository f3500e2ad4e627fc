using System.Text.Json.Serialization.Metadata;

namespace AspireRedis.Coordination;

/// <summary>Finds out whether storing and reading an object or a collection does more than copying its values.</summary>
internal static class JsonEffects
{
    /// <summary>Examines one type, without the types of its members.</summary>
    public static bool HasAny(JsonTypeInfo info)
        => IsQuery(info.Type) || HasCallback(info) || HasUnstoredMember(info) || HasKeyConverter(info);

    // JSON runs a query such as 'items.Where(...)'. Otherwise, thousands of them would nest, and overflow the stack.
    private static bool IsQuery(Type type) => type.IsGenericType && type.GetGenericTypeDefinition() == typeof(IEnumerable<>);

    private static bool HasCallback(JsonTypeInfo info)
    {
        var callbacks = Delegate.Combine(info.OnSerializing, info.OnSerialized, info.OnDeserializing, info.OnDeserialized);
        return callbacks?.GetInvocationList().Any(callback => callback.Method.Module != typeof(StoredJson).Module) == true;
    }

    // Schema refuses each other member that JSON does not store.
    private static bool HasUnstoredMember(JsonTypeInfo info) => Reflected.WithBaseClasses(info.Type)
        .Where(type => !Reflected.IsOfFramework(type))
        .Any(type => Reflected.FieldsOf(type).Except(Reflected.StateOf(type)).Any());

    private static bool HasKeyConverter(JsonTypeInfo info)
        => info.KeyType is { } key && Schema.IsCustom(info.Options.GetTypeInfo(key).Converter.GetType());
}
