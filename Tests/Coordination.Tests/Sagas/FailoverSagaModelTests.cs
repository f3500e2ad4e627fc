using AspireRedis.Harness;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Sagas;

/// <summary>Kills the primary once in each test, while the generated sagas run.</summary>
[Trait("Speed", "Long")]
public sealed class FailoverSagaModelTests : SagaModelCases, IAsyncLifetime
{
    private OwnServers? _servers;

    protected override void FailOver() => _servers!.Server.Kill();

    public override async ValueTask InitializeAsync() => _servers = await OwnServers.StartAsync(new() { Replicas = 2, Sentinels = 3 });

    async ValueTask IAsyncDisposable.DisposeAsync()
    {
        await DisposeAsync();
        await _servers!.DisposeAsync();
    }

    protected override void ChooseDeployment(HostApplicationBuilder builder)
        => builder.Configuration["ConnectionStrings:redis"] = _servers!.ConnectionString;
}
