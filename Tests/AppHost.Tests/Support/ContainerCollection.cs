namespace AspireRedis.AppHost.Tests.Support;

/// <summary>Runs the tests that start containers on their own, because containers stall the disk and add network interfaces.</summary>
[CollectionDefinition(nameof(ContainerCollection), DisableParallelization = true)]
public sealed class ContainerCollection;
