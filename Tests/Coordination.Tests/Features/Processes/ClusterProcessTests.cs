using AspireRedis.Harness;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Features.Processes;

public sealed class ClusterProcessTests(ClusterFixture redis) : ProcessCases, IClassFixture<ClusterFixture>
{
    protected override void Connect(HostApplicationBuilder builder)
        => builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;
}
