using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Features.Reporting;

/// <summary>Runs the cases on real servers, which each test empties first.</summary>
public abstract class ServerTwoServicesCases(IRedisFixture redis) : TwoServicesCases
{
    private protected JumpingClock Clock { get; } = new();

    protected string ConnectionString { get; set; } = redis.ConnectionString;

    public override async ValueTask InitializeAsync() => await redis.FlushAsync();

    protected override void UseDeployment(HostApplicationBuilder builder)
    {
        builder.Configuration["ConnectionStrings:redis"] = $"asyncTimeout=15000,{ConnectionString}";
        builder.Services.AddSingleton<TimeProvider>(Clock);
    }

    protected override async Task PassAsync(TimeSpan time)
    {
        await ReportAsync();
        await CheckAsync();
        Clock.Advance(time);
        await CheckAsync();
    }

    protected override async Task StopAsync(IHost host)
    {
        await base.StopAsync(host);
        var id = host.Services.GetRequiredService<InstanceReporter>().Describe().Id;
        var instances = host.Services.GetRequiredService<RedisBackend>().Instances;
        await Eventually.HoldsAsync(
            async () => Assert.DoesNotContain(await instances.ReadAllAsync(default), report => report.Id == id && report.IsRunning),
            "the instance counts as stopped");
    }

    protected Task ReportAsync() => Task.WhenAll(Running.Select(host => host.Services.SkipWaitForReportsAsync()));

    protected Task CheckAsync() => Task.WhenAll(Running.Select(host => host.Services.Deployment().GroupWatcher.CheckAsync(default)));

    /// <summary>A clock whose measurements of elapsed time can jump ahead. Its timers keep real time.</summary>
    private protected sealed class JumpingClock : TimeProvider
    {
        private long _offset;

        public void Advance(TimeSpan time) => Interlocked.Add(ref _offset, (long)(time.TotalSeconds * TimestampFrequency));

        public override long GetTimestamp() => base.GetTimestamp() + Interlocked.Read(ref _offset);
    }
}
