namespace AspireRedis.Shop.Tests.Support;

/// <summary>Contains tests that run one at a time, after all other tests.</summary>
/// <remarks>They expect the shop to refuse no order. If another test keeps the cores busy, the shop rightly refuses some.</remarks>
[CollectionDefinition(Name, DisableParallelization = true)]
public sealed class WholeMachineCollection
{
    public const string Name = "Whole machine";
}
