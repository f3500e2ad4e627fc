using Xunit;

namespace AspireRedis.AppHost.Tests;

/// <summary>
/// Keeps other tests from running at the same time as tests that start containers. A container adds a network interface, which makes
/// Chromium abort its requests. A browser test would then fail with ERR_NETWORK_CHANGED.
/// </summary>
[CollectionDefinition(nameof(ContainerCollection), DisableParallelization = true)]
public sealed class ContainerCollection;
