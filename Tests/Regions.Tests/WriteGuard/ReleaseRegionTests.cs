using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Regions.Tests.WriteGuard;

public sealed class ReleaseRegionTests : OwnRegionsTests
{
    [Fact]
    public async Task Service_without_a_region_does_not_start_even_after_the_permit_has_expired()
    {
        await Regions.ActivateAsync();
        using var guarded = await StartAsync(A, name: A, build: "1");

        var whileActive = await Assert.ThrowsAsync<ReleaseRefusedException>(() => StartAsync(A, name: null, build: "1"));
        Regions.CutFromWitnesses(true);
        await UntilAsync(async () => Assert.Null(await First(A).ExecuteAsync(default, "GET", WritePermit.Key)), "the permit has expired");
        await Assert.ThrowsAsync<ReleaseRefusedException>(() => StartAsync(A, name: null, build: "1"));

        Assert.Contains("set Regions:Name", Assert.Single(whileActive.Differences), StringComparison.Ordinal);
        await guarded.StopAsync();
    }

    [Fact]
    public async Task Release_that_the_active_region_refuses_starts_in_the_standby_and_survives_its_promotion()
    {
        await Regions.ActivateAsync();
        using var active = await StartAsync(A, name: A, build: "1");
        await Assert.ThrowsAsync<ReleaseRefusedException>(() => StartAsync(A, name: A, build: "2"));
        using var standby = await StartAsync(B, name: B, build: "2");

        await Regions.CreateOperator(A).SwitchAsync(B);

        var events = standby.Services.GetRequiredService<IEventPublisher>();
        await UntilAsync(() => events.PublishAsync(new InvoiceDue("7")), "the promoted region accepts writes");
        Assert.False(standby.Services.GetRequiredService<IHostApplicationLifetime>().ApplicationStopping.IsCancellationRequested);
        await Task.WhenAll(active.StopAsync(), standby.StopAsync());
    }

    [Fact]
    public async Task Pipeline_that_asks_the_standby_gets_no_refusal()
    {
        await Regions.ActivateAsync();
        ReleasePreview? verdict = null;

        await Assert.ThrowsAsync<InvalidProgramException>(() => StartAsync(B, name: B, build: "1", Exit));

        Assert.Contains("a standby region is not checked", verdict?.Text, StringComparison.Ordinal);
        Assert.True(verdict?.HasPassed);

        void Exit(ReleasePreview preview)
        {
            verdict = preview;
            throw new InvalidProgramException("The process would end here.");
        }
    }

    /// <summary>Starts a build of a service. Each build renames the group.</summary>
    private async Task<IHost> StartAsync(string region, string? name, string build, Action<ReleasePreview>? exit = null)
    {
        var builder = TestHost.CreateBuilder(Regions[region].ConnectionString);
        builder.Configuration.AddJsonFile(Regions.ConfigurationFor(region));
        builder.Configuration["Regions:Name"] = name;
        builder.Configuration["Redis:ExitAfterReleaseCheck"] = $"{exit is not null}";
        builder.AddRedisRegion();
        builder.Services.AddRedisCoordinationCore().NamedAfterHost()
            .Configure(options => options.Release.Build = build)
            .Configure(options => options.Release.Exit = exit ?? options.Release.Exit)
            .AddHandler<InvoiceDue, Idle>($"billing-{build}");
        var host = builder.Build();
        try
        {
            await host.StartAsync();
            return host;
        }
        catch
        {
            host.Dispose();
            throw;
        }
    }

    [RedisName("invoice-due")]
    private sealed record InvoiceDue(string Id);

    private sealed class Idle : IEventHandler<InvoiceDue>
    {
        public Task HandleAsync(InvoiceDue message, EventContext context, CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
