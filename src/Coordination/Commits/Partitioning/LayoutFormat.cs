using System.Globalization;

namespace AspireRedis.Coordination;

/// <summary>
/// The stored format of a <see cref="PartitionLayout"/>: a placement, which says how keys are spread over partitions, and optionally
/// the class that owns the name.
/// </summary>
/// <remarks>
/// These texts look like English, but every release compares them byte for byte. Never reword them. <see cref="LayoutWording"/> has
/// the words for messages.
/// </remarks>
internal static class LayoutFormat
{
    public const string DefaultPartition = "the default partition";
    public const string NameAsKey = "the option UseNameAsKey";
    public const string PartitionOfEvent = "the partition of each event";
    public const string JobArgument = "the argument";

    private const string BeforeName = " partitions '";
    private const string BeforeSelector = " by ";
    private const string BeforeAssembly = " in the assembly ";
    private const char BeforeOwner = '\t';

    public static string PlacementOf(Partitions? partitions)
        => partitions is null ? DefaultPartition : $"{partitions.Count}{BeforeName}{partitions.Name}'";

    /// <summary>Returns the placement of final commits whose partition a property or the <see cref="JobArgument"/> selects.</summary>
    public static string PlacementOf(Partitions partitions, string selector) => PlacementOf(partitions) + BeforeSelector + selector;

    public static string Join(string placement, Type? owner) => owner is null ? placement : placement + BeforeOwner + OwnerOf(owner);

    public static string PlacementIn(string stored) => stored.Split(BeforeOwner)[0];

    public static string? OwnerIn(string stored) => stored.Split(BeforeOwner).ElementAtOrDefault(1);

    /// <summary>Returns the partitions of a placement; null if it names none.</summary>
    public static Partitions? PartitionsIn(string placement)
    {
        if (placement.Split(BeforeName, 2) is not [var count, var rest])
        {
            return null;
        }

        return new Partitions(rest[..rest.LastIndexOf('\'')], int.Parse(count, CultureInfo.InvariantCulture));
    }

    /// <summary>Returns the selector of a placement that has partitions; null if it has no selector.</summary>
    public static string? SelectorIn(string placement)
    {
        var rest = placement[(placement.LastIndexOf('\'') + 1)..];
        return rest.StartsWith(BeforeSelector, StringComparison.Ordinal) ? rest[BeforeSelector.Length..] : null;
    }

    /// <summary>Returns the owner with its assembly, because two services can have classes with the same full name.</summary>
    public static string OwnerOf(Type type) => type + BeforeAssembly + type.Assembly.GetName().Name;

    /// <summary>Returns the class and the assembly of an owner. Format 1 stored no assembly.</summary>
    public static (string Class, string? Assembly) SplitOwner(string owner)
    {
        var parts = owner.Split(BeforeAssembly, 2);
        return (parts[0], parts.ElementAtOrDefault(1));
    }

    /// <summary>Returns true if a stored owner is this class.</summary>
    /// <remarks>An owner without an assembly is never rewritten, because instances of format 1 would refuse the new text.</remarks>
    public static bool IsOwner(Type type, string owner) => owner == OwnerOf(type) || owner == type.ToString();
}
