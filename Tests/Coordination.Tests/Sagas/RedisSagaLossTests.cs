using AspireRedis.Coordination.Tests.Support.Sagas;
using AspireRedis.Harness;
using Microsoft.Extensions.Hosting;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Sagas;

public sealed class RedisSagaLossTests(RedisFixture redis) : SagaLossCases, IClassFixture<RedisFixture>
{
    [Fact]
    public async Task Undone_saga_leaves_no_signals_in_Redis()
    {
        await using var admin = await ConnectionMultiplexer.ConnectAsync(redis.ConnectionString);
        await DeployAsync("wait");
        await Task.WhenAll(Enumerable.Range(0, 250).Select(_ => ApproveAsync()));
        await Eventually.TrueAsync(HasSignalsAsync, "the saga keeps the early signals");

        await CancelAsync();
        await WriteAsync(tx => tx.SendStart(Id, new Trip()));

        await UntilAsync(SagaStatus.Undone);
        Assert.False(await HasSignalsAsync());

        async Task<bool> HasSignalsAsync() => await admin.GetServers()[0].KeysAsync(pattern: $"*{Name}:signals:*").AnyAsync();
    }

    protected override void Connect(HostApplicationBuilder builder)
        => builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;
}
