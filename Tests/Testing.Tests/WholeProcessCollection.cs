namespace AspireRedis.Testing.Tests;

/// <summary>Contains tests that run one at a time, because they count the allocations of the whole process.</summary>
[CollectionDefinition(Name, DisableParallelization = true)]
public sealed class WholeProcessCollection
{
    public const string Name = "Whole process";
}
