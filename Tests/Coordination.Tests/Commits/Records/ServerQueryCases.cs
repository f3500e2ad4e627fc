using AspireRedis.Harness;
using AspireRedis.LocalServers;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Commits.Records;

public sealed class RedisQueryTests(RedisFixture redis) : ServerQueryCases, IClassFixture<RedisFixture>
{
    protected override LocalDeployment Servers => redis.Redis;
}

public sealed class ClusterQueryTests(ClusterFixture redis) : ServerQueryCases, IClassFixture<ClusterFixture>
{
    protected override LocalDeployment Servers => redis.Cluster;
}

public abstract class ServerQueryCases : QueryCases
{
    protected abstract LocalDeployment Servers { get; }

    public override Task InitializeAsync() => Servers.OnEachPrimaryAsync("FLUSHALL");

    protected override void Connect(HostApplicationBuilder builder)
        => builder.Configuration["ConnectionStrings:redis"] = Servers.ConnectionString;
}
