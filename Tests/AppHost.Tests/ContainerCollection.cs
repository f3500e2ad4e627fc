using Xunit;

namespace AspireRedis.AppHost.Tests;

/// <summary>
/// Runs the tests that start containers on their own. A container adds a network interface, and Chromium aborts all requests when that
/// happens. A browser test would then fail with ERR_NETWORK_CHANGED.
/// </summary>
[CollectionDefinition(nameof(ContainerCollection), DisableParallelization = true)]
public sealed class ContainerCollection;
