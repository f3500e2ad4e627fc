namespace AspireRedis.Coordination;

/// <summary>The one rule for changes of stored classes: a class must allow each value of an earlier shape, and keep all of it.</summary>
internal sealed class ShapeComparison
{
    private const string DefaultRemedy = "Give a new property a default: an optional parameter, or an initial value with [DefaultIfMissing].";

    // Each type holds all values of those in its list.
    private static readonly Dictionary<string, string[]> s_narrower = new()
    {
        [nameof(Int16)] = [nameof(SByte), nameof(Byte)],
        [nameof(UInt16)] = [nameof(Byte)],
        [nameof(Int32)] = [nameof(Int16), nameof(UInt16)],
        [nameof(UInt32)] = [nameof(UInt16)],
        [nameof(Int64)] = [nameof(Int32), nameof(UInt32)],
        [nameof(UInt64)] = [nameof(UInt32)],
        [nameof(Int128)] = [nameof(Int64), nameof(UInt64)],
        [nameof(UInt128)] = [nameof(UInt64)],
        [nameof(Single)] = [nameof(Half), nameof(Int16), nameof(UInt16)],
        [nameof(Double)] = [nameof(Single), nameof(Int32), nameof(UInt32)],
        [nameof(Decimal)] = [nameof(Int64), nameof(UInt64)],
        [ShapeType.List] = [ShapeType.Set],
    };

    private readonly List<ShapeChange> _changes = [];

    // A type that occurs in several places, or within itself, is compared once.
    private readonly HashSet<(int Stored, int Own)> _compared = [];
    private readonly JsonShape _stored;
    private readonly JsonShape _own;

    private ShapeComparison(JsonShape stored, JsonShape own)
    {
        _stored = stored;
        _own = own;
    }

    /// <summary>Returns the changes that need a stored name or a new version; none if the class only allows more than before.</summary>
    public static List<ShapeChange> Compare(JsonShape stored, JsonShape own)
    {
        var comparison = new ShapeComparison(stored, own);
        comparison.CompareValues(new ShapeValue(0), new ShapeValue(0), "$");
        return comparison._changes;
    }

    private static bool Holds(string own, string stored)
        => own == stored || s_narrower.GetValueOrDefault(own, []).Any(narrower => Holds(narrower, stored));

    private static string Quote(string name) => $"\"{name.Replace("\"", "\\\"", StringComparison.Ordinal)}\"";

    private void CompareValues(ShapeValue stored, ShapeValue own, string path)
    {
        if (stored.IsNullable && !own.IsNullable)
        {
            Add(ShapeChangeKind.Narrowed, $"no longer allows null in {path}", "Keep the value nullable.");
        }

        if (stored.HasDefault && !own.HasDefault)
        {
            Add(ShapeChangeKind.Narrowed, $"no longer has a default for {path}", "Keep the default.");
        }

        var storedType = _stored.Types[stored.Type];
        var position = FindPlainCase(_own.Types[own.Type], storedType) ?? own.Type;
        if (_compared.Add((stored.Type, position)))
        {
            CompareTypes(storedType, _own.Types[position], path);
        }
    }

    /// <summary>Returns the case of a new union that takes over the stored values, such as its <c>int</c>; null if there is none.</summary>
    private int? FindPlainCase(ShapeType own, ShapeType stored)
    {
        var plain = own.Cases?.Where(one => UnionCases.IsPlain(one.Key)).Select(one => one.Value);
        return plain?.FirstOrDefault(one => Holds(_own.Types[one.Type].Kind, stored.Kind))?.Type;
    }

    private void CompareTypes(ShapeType stored, ShapeType own, string path)
    {
        if (!Holds(own.Kind, stored.Kind))
        {
            var isConverted = stored.Kind == ShapeType.Converted || own.Kind == ShapeType.Converted;
            var kind = isConverted ? ShapeChangeKind.Converted : ShapeChangeKind.Narrowed;
            Add(kind, isConverted ? $"converts {path} in another way" : $"changes {path} from {stored.Kind} to {own.Kind}");
            return;
        }

        if (stored.Key is not null)
        {
            CompareValues(stored.Key, own.Key!, $"the keys of {path}");
        }

        if (stored.Item is not null)
        {
            CompareValues(stored.Item, own.Item!, $"{path}[]");
        }

        CompareProperties(stored.Properties, own.Properties, path);
        CompareCases(stored, own, path);
        CompareMembers(stored.Members ?? [], own.Members ?? [], path);
    }

    private void CompareProperties(Dictionary<string, ShapeValue>? stored, Dictionary<string, ShapeValue>? own, string path)
    {
        if (stored is null)
        {
            return;
        }

        if (own is null)
        {
            Add(ShapeChangeKind.Narrowed, $"now needs a derived type or a case in {path}");
            return;
        }

        var added = own.Keys.Except(stored.Keys).ToList();
        var removed = stored.Keys.Except(own.Keys).ToList();
        foreach (var name in removed)
        {
            var remedy = $"If you have renamed it, add [JsonPropertyName({Quote(name)})], "
                + $"or [property: JsonPropertyName({Quote(name)})] to the parameter of a record.";
            _changes.Add(DescribeRemoval($"{path}.{name}", added, remedy));
        }

        // Beside a removal, a new property is probably the renamed one, which needs no default.
        foreach (var name in added.Where(name => removed is [] && !own[name].HasDefault))
        {
            Add(ShapeChangeKind.Narrowed, $"adds {path}.{name} without a default", DefaultRemedy);
        }

        foreach (var name in stored.Keys.Intersect(own.Keys))
        {
            CompareValues(stored[name], own[name], $"{path}.{name}");
        }
    }

    private void CompareCases(ShapeType stored, ShapeType own, string path)
    {
        if (stored.Cases is not { } storedCases)
        {
            return;
        }

        var ownCases = own.Cases ?? [];
        if (ownCases.Count > 0 && stored.Discriminator != own.Discriminator)
        {
            var remedy = $"Keep [JsonPolymorphic(TypeDiscriminatorPropertyName = {Quote(stored.Discriminator!)})].";
            Add(ShapeChangeKind.Replaced, $"renames the discriminator of {path}", remedy);
        }

        var added = ownCases.Keys.Except(storedCases.Keys).ToList();
        foreach (var name in storedCases.Keys.Except(ownCases.Keys))
        {
            var remedy = $"If you have renamed it, restore [RedisName({Quote(name)})], or the name {Quote(name)} in [JsonDerivedType].";
            _changes.Add(DescribeRemoval($"the type '{name}' of {path}", added, remedy) with { IsOfMember = true });
        }

        foreach (var name in storedCases.Keys.Intersect(ownCases.Keys))
        {
            CompareValues(storedCases[name], ownCases[name], $"{path}<{name}>");
        }
    }

    private void CompareMembers(Dictionary<string, string> stored, Dictionary<string, string> own, string path)
    {
        var added = own.Keys.Except(stored.Keys).ToList();
        foreach (var (text, name) in stored)
        {
            // In an enum that is stored as numbers, a new member shifts those after it.
            if (name != "" && own.ContainsValue(name) && own.GetValueOrDefault(text) != name)
            {
                var change = new ShapeChange(ShapeChangeKind.Replaced, $"renumbers {name} in {path}", $"Declare it as {name} = {text}.");
                _changes.Add(change with { IsOfMember = true });
            }
            else if (!own.ContainsKey(text))
            {
                var remedy = $"If you have renamed it, add [JsonStringEnumMemberName({Quote(text)})].";
                _changes.Add(DescribeRemoval($"the enum member '{text}' of {path}", added, remedy) with { IsOfMember = true });
            }
        }
    }

    private static ShapeChange DescribeRemoval(string subject, List<string> added, string remedyForRename)
    {
        return added is []
            ? new ShapeChange(ShapeChangeKind.Removed, $"drops {subject}", $"Keep {subject}.")
            : new ShapeChange(ShapeChangeKind.Replaced, $"replaces {subject} with '{string.Join("' or '", added)}'", remedyForRename);
    }

    private void Add(ShapeChangeKind kind, string text, string? remedy = null) => _changes.Add(new ShapeChange(kind, text, remedy));
}
