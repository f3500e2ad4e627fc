using System.Text.RegularExpressions;
using AspireRedis.Coordination.Tests.Features.Projections.Support;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Features.Projections;

public sealed class RedisProjectionTests(RedisFixture redis) : ServerProjectionCases, IClassFixture<RedisFixture>
{
    protected override LocalDeployment Servers => redis.Redis;
}

public sealed class ClusterProjectionTests(ClusterFixture redis) : ServerProjectionCases, IClassFixture<ClusterFixture>
{
    protected override LocalDeployment Servers => redis.Cluster;
}

public abstract class ServerProjectionCases : ProjectionCases
{
    private readonly ShiftedClock _clock = new();

    protected abstract LocalDeployment Servers { get; }

    public override async ValueTask InitializeAsync() => await Servers.FlushAsync();

    protected override void Connect(HostApplicationBuilder builder)
    {
        builder.Configuration["ConnectionStrings:redis"] = Servers.ConnectionString;
        builder.Services.AddSingleton<TimeProvider>(_clock);
    }

    protected override Task SoonAsync(Func<Task> assertions) => Eventually.HoldsAsync(assertions, "the projections have followed");

    protected override Task PassAsync(TimeSpan period)
    {
        _clock.Shift(period);
        return Task.CompletedTask;
    }

    protected override Task ExpireDeletedHistoriesAsync() => Servers.ExpireDeletedHistoriesAsync();

    protected override async Task<IReadOnlyList<string>> FindKeysAsync(string version)
    {
        var replies = await Servers.OnEachPrimaryAsync("KEYS", $"*{version}*");
        var keys = replies.SelectMany(reply => (object?[])reply!).Select(key => $"{key}");

        // These always stay: the fencing token of a lock, the generation of a group, and the partitions of a name.
        return [.. keys.Where(key => !Regex.IsMatch(key, "^lock:|^group:|:changes:|:partitions$"))];
    }
}
