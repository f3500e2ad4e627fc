using System.Globalization;

namespace AspireRedis.Coordination;

/// <summary>The stored format of a <see cref="PartitionLayout"/>: a placement, which says how keys are spread over partitions.</summary>
/// <remarks>
/// These texts look like English, but every release compares them byte for byte. Never reword them. <see cref="LayoutWording"/> has
/// the words for messages. A tab ends the placement. After it, formats 1 to 3 have stored the class of a record type.
/// </remarks>
internal static class LayoutFormat
{
    public const string DefaultPartition = "the default partition";
    public const string NameAsKey = "the option UseNameAsKey";
    public const string PartitionOfEvent = "the partition of each event";
    public const string JobArgument = "the argument";

    /// <summary>The end of a stream's text since 0.4.0. In the text of a record type, earlier versions would read it as a class.</summary>
    public const string ListsPublishers = "\tlists its publishers";

    private const string BeforeName = " partitions '";
    private const string BeforeSelector = " by ";

    public static string PlacementOf(Partitions? partitions)
        => partitions is null ? DefaultPartition : $"{partitions.Count}{BeforeName}{partitions.Name}'";

    /// <summary>Returns the placement of final commits whose partition a property or the <see cref="JobArgument"/> selects.</summary>
    public static string PlacementOf(Partitions partitions, string selector) => PlacementOf(partitions) + BeforeSelector + selector;

    public static string PlacementIn(string stored) => stored.Split('\t')[0];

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
}
