using Xunit;

namespace AspireRedis.AppHost.Tests.Long;

/// <summary>Repeats the tests of clusters, TLS and regions with containers.</summary>
[Collection(nameof(ContainerCollection))]
public sealed class ContainerTopologyTests
{
    [ContainerFact]
    public Task Containers_form_a_cluster_whose_shards_fail_over_switch_over_and_give_slots_away()
        => ClusterTests.AssertOperableAsync("container");

    [ContainerFact]
    public Task Containers_get_certificates_that_are_gone_with_the_application()
        => TlsTests.AssertSecureAsync("container");

    [ContainerFact]
    public Task A_standby_in_containers_takes_over_and_hands_back()
        => RegionsTests.AssertTakesOverAsync("container");
}
