using Aspire.Hosting;

namespace AspireRedis.AppHost.Tests;

/// <summary>Repeats the tests of clusters, TLS and regions with containers.</summary>
[Collection(nameof(ContainerCollection))]
[Trait("Speed", "Long")]
public sealed class ContainerTopologyTests
{
    [ContainerFact]
    public Task Container_of_AddRedis_has_status_rows() => StatusRowTests.AssertRowsAsync(
        builder => builder.AddRedis("redis").WithArgs("--appendonly", "yes", "--appendfsync", "always").WithStatusRows(),
        app => app.ShowsAsync("redis-failovers", "failovers 0"));

    [ContainerFact]
    public Task Container_cluster_supports_failover_and_switchover()
        => ClusterTests.AssertOperableAsync("container");

    [ContainerFact]
    public Task Container_certificates_are_deleted_when_the_application_stops()
        => TlsTests.AssertSecureAsync("container");

    [ContainerFact]
    public Task Standby_region_in_containers_takes_over_and_fails_back()
        => RegionsTests.AssertTakesOverAsync("container");
}
