using AspireRedis.Harness;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Queue.Exchange;

/// <summary>Kills the primary once in each test, while all generated groups have work.</summary>
[Trait("Speed", "Long")]
public sealed class FailoverQueueTests : QueueCases, IAsyncLifetime
{
    private OwnServers? _servers;
    private int _calls;

    protected override Func<Task>? FailOverAsync => () =>
    {
        if (Interlocked.Increment(ref _calls) == 4)
        {
            _servers!.Server.Kill();
        }
        return Task.CompletedTask;
    };

    public override async ValueTask InitializeAsync() => _servers = await OwnServers.StartAsync(new() { Replicas = 2, Sentinels = 3 });

    async ValueTask IAsyncDisposable.DisposeAsync()
    {
        await DisposeAsync();
        await _servers!.DisposeAsync();
    }

    protected override void Connect(HostApplicationBuilder builder)
        => builder.Configuration["ConnectionStrings:redis"] = _servers!.ConnectionString;
}
