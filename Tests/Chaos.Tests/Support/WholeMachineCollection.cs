namespace AspireRedis.Chaos.Tests.Support;

/// <summary>
/// Contains tests that start their own system and put a heavy load on the machine. They run one at a time, after all other tests.
/// </summary>
[CollectionDefinition(Name, DisableParallelization = true)]
public sealed class WholeMachineCollection
{
    public const string Name = "Whole machine";
}
