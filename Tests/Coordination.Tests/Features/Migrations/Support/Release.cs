using System.Collections.Immutable;

namespace AspireRedis.Coordination.Tests.Support.Releases;

internal enum IndexKind
{
    UniqueCode,
    ByGroup,
    ByAmount,
}

/// <summary>The declaration of a record type in one generated release.</summary>
internal sealed record Release(bool HasHistory)
{
    /// <summary>Gets the last class of each version, starting with version 1.</summary>
    public ImmutableList<Type> Classes { get; init; } = [typeof(BasicItem)];

    public ImmutableList<(string Name, IndexKind Kind)> Indexes { get; init; } = [];

    public ImmutableList<string> RemovedIndexes { get; init; } = [];

    /// <summary>Gets the number by which the fold multiplies the amount of each event.</summary>
    public int Factor { get; init; } = 1;

    public Release Next(Random random) => random.Next(7) switch
    {
        0 when Classes[^1] == typeof(BasicItem) => this with { Classes = Classes.SetItem(Classes.Count - 1, typeof(NotedItem)) },
        1 => this with { Classes = Classes.Add(Classes[^1] == typeof(RenamedItem) ? typeof(BasicItem) : typeof(RenamedItem)) },
        2 when HasHistory => this with { Classes = Classes.Add(Classes[^1]), Factor = Factor * -2 },
        3 when Indexes.Count > 0 => WithoutIndex(random),
        4 when Indexes.Count > 0 => WithoutIndex(random).WithIndex(random),
        _ => WithIndex(random),
    };

    public override string ToString()
        => $"{Classes[^1].Name} version {Classes.Count}, factor {Factor}, indexes {string.Join(' ', Indexes)}";

    private Release WithIndex(Random random)
        => this with { Indexes = Indexes.Add(($"index{Indexes.Count + RemovedIndexes.Count}", (IndexKind)random.Next(3))) };

    private Release WithoutIndex(Random random)
    {
        var index = Indexes[random.Next(Indexes.Count)];
        return this with { Indexes = Indexes.Remove(index), RemovedIndexes = RemovedIndexes.Add(index.Name) };
    }
}
