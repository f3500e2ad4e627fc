using System.Reflection;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;

namespace AspireRedis.Coordination;

/// <summary>A type whose values JSON can restore completely. Safe for concurrent use.</summary>
internal sealed class Schema
{
    private readonly HashSet<Type> _checked = [];
    private readonly StringBuilder _description = new();
    private readonly List<string> _propertyNames = [];
    private readonly GetterCheck? _getters;

    private bool _hasWrittenGetter;

    // True if reading and writing JSON does more than copying the values.
    private bool _jsonHasEffects;

    /// <param name="type">The type of a record or an event.</param>
    /// <param name="options">The result of <see cref="StoredJson.From"/>.</param>
    /// <exception cref="InvalidOperationException">JSON cannot restore the type.</exception>
    public Schema(Type type, JsonSerializerOptions options)
    {
        Json = options.GetTypeInfo(type);
        Check(type, type.Name);
        Description = _description.ToString();
        _getters = _hasWrittenGetter ? new GetterCheck(Json) : null;
        IsUnchangedByJson = !_jsonHasEffects && !HasCustomConverter && Immutability.IsImmutable(Json);
    }

    public JsonTypeInfo Json { get; }

    /// <summary>
    /// Gets a text that differs between two versions of the type if they may store different properties.
    /// </summary>
    public string Description { get; }

    public bool HasCustomConverter { get; private set; }

    /// <summary>Gets a value indicating whether code may use a value in place of its <see cref="RoundTrip"/>.</summary>
    public bool IsUnchangedByJson { get; }

    /// <summary>Gets the sorted JSON names of the stored properties, including those of nested objects.</summary>
    public IEnumerable<string> PropertyNames => _propertyNames.Order(StringComparer.Ordinal);

    /// <summary>Returns true for a JSON converter of the application.</summary>
    public static bool IsCustom(Type converter) => !Reflected.IsOfFramework(converter) && converter != typeof(ValidStringConverter);

    /// <summary>Returns a value as it would be read after it was stored.</summary>
    /// <remarks>It accepts a getter that changes its value, so that the histories that were stored with one can be replayed.</remarks>
    /// <exception cref="InvalidOperationException">JSON cannot restore the value.</exception>
    public object RoundTrip(object value) => Restore(Serialize(value));

    public byte[] Serialize(object value) => JsonSerializer.SerializeToUtf8Bytes(value, Json);

    public object Deserialize(ReadOnlyMemory<byte> json)
        => JsonSerializer.Deserialize(json.Span, Json) ?? throw new JsonException("The value is null.");

    /// <summary>Serializes a value that is about to be stored, and reads it back.</summary>
    /// <remarks>
    /// Only reading reveals a custom converter that cannot read, or a constructor, setter or getter that changes or rejects a
    /// value.
    /// </remarks>
    /// <exception cref="InvalidOperationException">JSON cannot restore the value.</exception>
    public byte[] SerializeChecked(object value) => SerializeChecked(value, out _);

    /// <inheritdoc cref="SerializeChecked(object)"/>
    public byte[] SerializeChecked(object value, out object restored)
    {
        var json = Serialize(value);
        restored = Restore(json);
        if (_getters?.FindLoss(value, restored) is { } loss)
        {
            throw CreateSchemaException(
                Json.Type.Name,
                $"{loss} A getter must return what its field holds. To mask or format a value, add a second property without a setter.");
        }

        return json;
    }

    private object Restore(byte[] json)
    {
        object restored;
        byte[] copy;
        try
        {
            restored = Deserialize(json);
            copy = Serialize(restored);
        }
        catch (Exception e)
        {
            throw CreateSchemaException(Json.Type.Name, e.Message);
        }

        if (!json.AsSpan().SequenceEqual(copy) && JsonComparison.FindLoss(JsonNode.Parse(json), JsonNode.Parse(copy)) is { } loss)
        {
            throw CreateSchemaException(Json.Type.Name, $"{loss} Constructors and setters must keep the values that they get.");
        }

        return restored;
    }

    /// <summary>Returns the exception for a type whose declaration is the cause. The application may be unable to change that.</summary>
    private InvalidOperationException CreateTypeException(Type type, string path, string advice)
    {
        if (type.Assembly == Json.Type.Assembly)
        {
            return CreateSchemaException(path, advice);
        }

        return CreateSchemaException(
            path,
            $"{type.Name} comes from {type.Assembly.GetName().Name}. Add the JSON converter of that type to the SerializerOptions "
            + $"in redis.Configure. Only if the type is your own: {advice}");
    }

    private InvalidOperationException CreateSchemaException(string path, string reason)
        => new($"{Json.Type} cannot be stored, because JSON cannot restore {path}. {reason}");

    private void Check(Type type, string path)
    {
        type = Nullable.GetUnderlyingType(type) ?? type;
        _description.Append(type).Append(';');
        if (!_checked.Add(type))
        {
            return;
        }

        var info = Json.Options.GetTypeInfo(type);
        if (info.Converter is IUnionConverter)
        {
            CheckUnion(info, path);
            return;
        }

        if (info.Kind == JsonTypeInfoKind.None)
        {
            CheckConverter(info.Converter.GetType(), type, path);
            return;
        }

        _jsonHasEffects |= JsonEffects.HasAny(info);
        _hasWrittenGetter |= GetterCheck.IsNeededFor(info);
        foreach (var derived in info.PolymorphismOptions?.DerivedTypes ?? [])
        {
            if (derived.TypeDiscriminator is null && derived.DerivedType != type)
            {
                var isListed = type.IsDefined(typeof(JsonDerivedTypeAttribute), inherit: false) || !ClosedHierarchy.IsClosed(type);
                var advice = isListed
                    ? $"Give {derived.DerivedType.Name} a name in [JsonDerivedType]."
                    : $"Add {StoredJson.AttributeFor(derived.DerivedType)} to {derived.DerivedType.Name}.";
                throw CreateSchemaException(path, advice);
            }

            Check(derived.DerivedType, derived.DerivedType.Name);
        }

        if (type.IsAbstract && info.Kind == JsonTypeInfoKind.Object)
        {
            if (info.PolymorphismOptions is null)
            {
                throw CreateTypeException(
                    type,
                    path,
                    $"{type.Name} is abstract. List its derived types with [JsonDerivedType], or use one of them.");
            }

            return;
        }

        CheckCreation(info, path);
        CheckFields(info, path);
        if (info.ElementType is { } element)
        {
            Check(element, $"{path}[]");
        }

        foreach (var property in info.Properties.Where(
            property => StoredJson.IsStored(property) && !property.IsExtensionData))
        {
            CheckProperty(property, $"{path}.{MemberNameOf(property)}");
        }
    }

    private void CheckUnion(JsonTypeInfo info, string path)
    {
        foreach (var type in Union.Of(info.Type)!.Cases)
        {
            Check(type, $"{path}<{type.Name}>");
        }

        try
        {
            _description.AppendJoin(',', UnionCases.Of(info)!.All.Select(one => one.Name));
        }
        catch (InvalidOperationException e)
        {
            throw CreateSchemaException(path, e.Message);
        }
    }

    private static string MemberNameOf(JsonPropertyInfo property)
        => (property.AttributeProvider as MemberInfo)?.Name ?? property.Name;

    private void CheckProperty(JsonPropertyInfo property, string path)
    {
        _description.Append(property.Name).Append(':');
        _propertyNames.Add(property.Name);
        if (property.AssociatedParameter is { IsMemberInitializer: true } && StoredJson.HasDefaultAttribute(property))
        {
            throw CreateSchemaException(
                path,
                "Source-generated JSON discards the initial value of an init or required property. "
                + "Use a plain setter.");
        }

        if (property.CustomConverter is { } converter)
        {
            CheckConverter(converter.GetType(), property.PropertyType, path);
            return;
        }

        Check(property.PropertyType, path);
    }

    private void CheckConverter(Type converter, Type type, string path)
    {
        if (IsCustom(converter))
        {
            // Each build of a custom converter may write other properties.
            _description.Append(converter.Module.ModuleVersionId);
            HasCustomConverter = true;
        }
        else if (type == typeof(object))
        {
            throw CreateSchemaException(path, "An object would come back as a JsonElement. Declare its real type, or JsonElement.");
        }
    }

    private void CheckCreation(JsonTypeInfo info, string path)
    {
        var frameworkTypes = Reflected.WithBaseClasses(info.Type).Where(Reflected.IsOfFramework);
        if (frameworkTypes.Any(type => type.Name.Contains("Stack", StringComparison.Ordinal)))
        {
            throw CreateSchemaException(path, "A stack would come back in reverse order. Use a list.");
        }

        try
        {
            JsonSerializer.Deserialize(info.Kind == JsonTypeInfoKind.Enumerable ? "[]" : "{}", info);
        }
        catch (Exception e) when (e is NotSupportedException or InvalidOperationException)
        {
            throw CreateTypeException(info.Type, path, e.Message);
        }
        catch (Exception e) when (e is JsonException or ArgumentException)
        {
            // The type has a usable constructor, and only needs values.
        }
    }

    private void CheckFields(JsonTypeInfo info, string path)
    {
        var stored = info.Properties.Where(StoredJson.IsStored)
            .ToLookup(property => Reflected.PlainName(MemberNameOf(property)), StringComparer.OrdinalIgnoreCase);

        // The serializer knows how to restore the collections of the framework.
        var fields = Reflected.WithBaseClasses(info.Type)
            .Where(type => info.Kind == JsonTypeInfoKind.Object || !Reflected.IsOfFramework(type))
            .SelectMany(Reflected.StateOf);
        foreach (var field in fields)
        {
            var name = Reflected.PlainName(field.Name);
            if (!stored.Contains(name))
            {
                throw CreateTypeException(
                    info.Type,
                    $"{path}.{name}",
                    "Give it a public setter or init, or a parameter in the only constructor or the one with [JsonConstructor]. "
                    + "A backing field needs the name of its property. Add [JsonInclude] to a private setter or field, "
                    + "or [JsonIgnore] if it need not be stored.");
            }

            var members = stored[name].Select(property => property.AttributeProvider as MemberInfo);
            if (members.All(member => member is not null && Reflected.Hides(member, field)))
            {
                throw CreateSchemaException(
                    $"{path}.{name}",
                    $"It hides a member of {field.DeclaringType!.Name}. Rename it, or override that member.");
            }
        }
    }
}
