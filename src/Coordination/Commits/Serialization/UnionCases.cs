using System.Runtime.InteropServices;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;

namespace AspireRedis.Coordination;

/// <summary>Specifies the JSON of a union's case. It is a stored format.</summary>
internal enum CaseForm
{
    /// <summary>A type of the framework, which its kind of JSON identifies: <c>42</c>.</summary>
    Plain,

    /// <summary>An object with its name, as in a class hierarchy: <c>{"$type":"card","number":"4111"}</c>.</summary>
    Named,

    /// <summary>Any other type of the application, such as an enum: <c>{"$type":"colour","value":"Red"}</c>.</summary>
    Wrapped,
}

/// <summary>One case of a union.</summary>
/// <param name="Name">The discriminator. A plain case has its kind of JSON instead, such as <c>(number)</c>.</param>
/// <param name="Form">The form of its JSON.</param>
/// <param name="Json">The contract. That of a named case includes the discriminator.</param>
internal sealed record UnionCase(string Name, CaseForm Form, JsonTypeInfo Json);

/// <summary>Selects the case of a union for a value or for its JSON. Immutable and safe for concurrent use.</summary>
internal sealed class UnionCases
{
    public const string ValueProperty = "value";

    private static readonly Type[] s_otherNumbers = [typeof(Half), typeof(Int128), typeof(UInt128)];

    private readonly Type _union;
    private readonly Dictionary<string, UnionCase> _byName = [];

    /// <exception cref="InvalidOperationException">JSON could not tell the cases apart.</exception>
    public UnionCases(Type union, JsonSerializerOptions options)
    {
        _union = union;
        foreach (var added in Union.Of(union)!.Cases.SelectMany(type => Describe(options.GetTypeInfo(type))))
        {
            Add(added);
        }

        var named = All.FirstOrDefault(other => other.Form != CaseForm.Plain);
        if (named is not null && _byName.TryGetValue(NameOf(JsonValueKind.Object), out var plain))
        {
            throw CreateAmbiguityException(plain, named);
        }
    }

    public IEnumerable<UnionCase> All => _byName.Values;

    /// <summary>Returns null if a contract is not that of a union, or if the application converts the union itself.</summary>
    /// <exception cref="InvalidOperationException">JSON could not tell the cases apart.</exception>
    public static UnionCases? Of(JsonTypeInfo info) => (info.Converter as IUnionConverter)?.Cases;

    /// <summary>Returns the name of the plain case that has a kind of JSON.</summary>
    public static string NameOf(JsonValueKind kind) => kind switch
    {
        JsonValueKind.True or JsonValueKind.False => "(boolean)",
        JsonValueKind.Number => "(number)",
        JsonValueKind.String => "(string)",
        JsonValueKind.Array => "(array)",
        _ => "(object)",
    };

    /// <summary>Returns true for a result of <see cref="NameOf"/>.</summary>
    public static bool IsPlain(string name) => name.StartsWith('(');

    /// <exception cref="InvalidOperationException">The value has a derived type that its case does not list.</exception>
    public UnionCase Find(object value)
    {
        var type = value.GetType();
        return All.FirstOrDefault(known => known.Json.Type == type)
            ?? All.FirstOrDefault(known => known.Json.Type.IsAssignableFrom(type))
            ?? throw new InvalidOperationException($"The union {_union} has no case that could restore a {type}. Add that case.");
    }

    /// <summary>Returns the case in the JSON of a union, and the part of that JSON that its contract reads.</summary>
    /// <exception cref="JsonException">The union has no such case.</exception>
    public (UnionCase Case, JsonElement Value) Find(JsonElement json)
    {
        var reader = new Utf8JsonReader(JsonMarshal.GetRawUtf8Value(json), new JsonReaderOptions { MaxDepth = int.MaxValue });
        reader.Read();
        var found = Find(ref reader);
        return (found, found.Form == CaseForm.Wrapped ? json.GetProperty(ValueProperty) : json);
    }

    /// <summary>Returns the case in the JSON of a union, and moves the reader to the part that its contract reads.</summary>
    /// <exception cref="JsonException">The union has no such case.</exception>
    public UnionCase Find(ref Utf8JsonReader json)
    {
        var name = NameOf(KindOf(json.TokenType));
        if (json.TokenType == JsonTokenType.StartObject && !_byName.ContainsKey(name))
        {
            var discriminator = json;
            MoveToProperty(ref discriminator, StoredJson.Discriminator);
            name = discriminator.TokenType == JsonTokenType.String
                ? discriminator.GetString()!
                : JsonElement.ParseValue(ref discriminator).ToString();
        }

        // With the serializer's own wording, an event that has a new case waits for an instance that knows it.
        var found = _byName.GetValueOrDefault(name) ?? throw new JsonException($"Read unrecognized type discriminator id '{name}'.");
        if (found.Form == CaseForm.Wrapped)
        {
            MoveToProperty(ref json, ValueProperty);
        }

        return found;
    }

    private static JsonValueKind KindOf(JsonTokenType token) => token switch
    {
        JsonTokenType.True or JsonTokenType.False => JsonValueKind.True,
        JsonTokenType.Number => JsonValueKind.Number,
        JsonTokenType.String => JsonValueKind.String,
        JsonTokenType.StartArray => JsonValueKind.Array,
        _ => JsonValueKind.Object,
    };

    private static JsonValueKind KindOf(JsonTypeInfo info) => info.Kind switch
    {
        JsonTypeInfoKind.Enumerable => JsonValueKind.Array,
        not JsonTypeInfoKind.None => JsonValueKind.Object,
        _ when info.Type == typeof(bool) => JsonValueKind.True,
        _ when info.Type.IsEnum => JsonValueKind.String,
        _ when Type.GetTypeCode(info.Type) is >= TypeCode.SByte and <= TypeCode.Decimal => JsonValueKind.Number,
        _ when s_otherNumbers.Contains(info.Type) => JsonValueKind.Number,
        _ => JsonValueKind.String,
    };

    private static UnionCase CreateNamedCase(string name, JsonTypeInfo info)
    {
        if (info.Kind != JsonTypeInfoKind.Object)
        {
            return new UnionCase(name, CaseForm.Wrapped, info);
        }

        // This contract is a second one, because the same class has no discriminator outside the union.
        var named = info.Options.TypeInfoResolver!.GetTypeInfo(info.Type, info.Options)!;
        var discriminator = named.CreateJsonPropertyInfo(typeof(string), StoredJson.Discriminator);
        discriminator.Get = _ => name;
        discriminator.Order = int.MinValue;
        named.Properties.Add(discriminator);
        named.PolymorphismOptions = null;
        return new UnionCase(name, CaseForm.Named, named);
    }

    /// <summary>Moves a reader from the start of an object to the value of one of its properties.</summary>
    private void MoveToProperty(ref Utf8JsonReader json, string name)
    {
        while (json.Read() && json.TokenType == JsonTokenType.PropertyName)
        {
            var isMatch = json.ValueTextEquals(name);
            json.Read();
            if (isMatch)
            {
                return;
            }

            json.TrySkip();
        }

        throw new JsonException($"A {_union.Name} needs the property '{name}'.");
    }

    private IEnumerable<UnionCase> Describe(JsonTypeInfo info)
    {
        if (info.Type.IsArray || Reflected.IsOfFramework(info.Type))
        {
            yield return new UnionCase(NameOf(KindOf(info)), CaseForm.Plain, info);
            yield break;
        }

        var listed = info.PolymorphismOptions?.DerivedTypes.Where(derived => derived.TypeDiscriminator is not null).ToList() ?? [];
        foreach (var derived in listed)
        {
            yield return CreateNamedCase($"{derived.TypeDiscriminator}", info.Options.GetTypeInfo(derived.DerivedType));
        }

        var isOnlyBase = info.Type.IsAbstract && info.Kind == JsonTypeInfoKind.Object;
        if (!isOnlyBase && !listed.Exists(derived => derived.DerivedType == info.Type))
        {
            yield return CreateNamedCase(DeclaredNameOf(info.Type), info);
        }
    }

    private string DeclaredNameOf(Type type)
    {
        return TypeName.FromAttribute(type)
            ?? throw new InvalidOperationException(
                $"Each case of the union {_union.Name} needs a name. Add {StoredJson.AttributeFor(type)} to {type.Name}. "
                + "If you cannot change that type, wrap it in a record that has a name.");
    }

    private void Add(UnionCase added)
    {
        if (_byName.TryAdd(added.Name, added))
        {
            return;
        }

        var other = _byName[added.Name];
        if (other.Json.Type != added.Json.Type)
        {
            throw CreateAmbiguityException(other, added);
        }
    }

    private InvalidOperationException CreateAmbiguityException(UnionCase one, UnionCase other)
    {
        var cause = one.Form == CaseForm.Plain
            ? $"are the same kind of JSON. Wrap {one.Json.Type.Name} in a record that has a [RedisName]."
            : $"both have the name '{one.Name}'. Give the new one another name.";
        return new InvalidOperationException($"The cases {one.Json.Type} and {other.Json.Type} of the union {_union.Name} {cause}");
    }
}
