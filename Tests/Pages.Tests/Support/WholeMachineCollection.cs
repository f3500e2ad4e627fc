namespace AspireRedis.Pages.Tests.Support;

/// <summary>Contains tests that run one at a time, after all other tests.</summary>
/// <remarks>
/// They measure Redis or start containers. A container changes the machine's network, and Chromium then aborts its requests.
/// </remarks>
[CollectionDefinition(Name, DisableParallelization = true)]
public sealed class WholeMachineCollection
{
    public const string Name = "Whole machine";
}
