using AspireRedis.Harness;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Testing.Tests.Full;

public sealed class ClusterProcessTests(ClusterFixture redis) : ProcessCases, IClassFixture<ClusterFixture>
{
    protected override void Connect(HostApplicationBuilder builder)
        => builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;
}
