using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Features.Reporting;

public sealed class ClusterTwoServicesTests(ClusterFixture redis) : ServerTwoServicesCases(redis), IClassFixture<ClusterFixture>;
