using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination.Tests.Features.Releases.Support;

[RedisName("seat-properties")]
public class SeatProperties
{
    public string Holder { get; init; } = "";
}

[RedisName("hall-seat")]
public sealed class HallSeat : SeatProperties;

[RedisName("member")]
public sealed record Member(string Email, int Joined = 0, int Seen = 0);

[RedisName("box")]
public sealed record Box(bool HasArrived);

[RedisName("sent")]
public sealed record Sent(string City);

[RedisName("tally")]
public sealed record Tally(int Count);

public sealed record NotedTally(int Count, string Note);

/// <summary>Counts each event in the account that has the name of its group.</summary>
public class Counting : ITransactionalHandler<Credited>
{
    public async Task HandleAsync(Credited message, IRedisTransaction tx, EventContext context)
    {
        var account = await tx.GetAsync<Account>(context.Group);
        tx.Set(context.Group, new Account((account?.Balance ?? 0) + 1));
    }
}

public class Leader : BackgroundService
{
    protected override Task ExecuteAsync(CancellationToken stoppingToken) => Task.CompletedTask;
}

/// <summary>Starts several builds and services in one process. A class of an <see cref="OtherAssembly"/> is in no later build.</summary>
public abstract class ReleaseHosts : TestHosts
{
    protected string ConnectionString { get; set; } = "";

    /// <summary>Gets or sets the name of the service that starts next.</summary>
    protected string Service { get; set; } = "Cinema";

    protected string EnvironmentName { get; set; } = Environments.Production;

    protected Dictionary<string, string> Settings { get; } = [];

    protected LogLines Log { get; } = new();

    protected List<string> Warnings
        => [.. Log.Lines.Where(line => line.Level >= LogLevel.Warning && line.Category == CheckCategory).Select(line => line.Text)];

    private protected static string CheckCategory => typeof(ReleaseCheck).FullName!;

    protected static async Task<HealthReportEntry> ReadinessOfAsync(IHost host)
    {
        var report = await host.Services.GetRequiredService<HealthCheckService>().CheckHealthAsync();
        return report.Entries.Values.MinBy(entry => entry.Status);
    }

    protected static Task<string> HoldSeatAsync(IHost host, Type seat, string buyer)
        => (Task<string>)OtherAssembly.Call(HoldSeatAsync<SeatProperties>, seat, host, buyer)!;

    /// <summary>Declares partitions for the seats. Once one is written, a build without this call is refused.</summary>
    protected static RedisCoordinationBuilder AddHalls(RedisCoordinationBuilder redis)
    {
        redis.Partition("halls", 2).Record<HallSeat>();
        return redis;
    }

    protected static Task HoldHallSeatAsync(IHost host) => HoldSeatAsync<HallSeat>(host, "ann");

    protected static void NameRecord(RedisCoordinationBuilder redis, Type type, string name)
        => OtherAssembly.Call(NameRecord<SeatProperties>, type, redis, name);

    protected static void AddHandler(RedisCoordinationBuilder redis, Type handler, string group)
        => OtherAssembly.Call(redis.AddHandler<Credited, Counting>, handler, group, null);

    protected static RedisCoordinationBuilder AddBoxes(RedisCoordinationBuilder redis, int version = 1)
        => redis.Record<Box>(box => box.Version(version).StartsWith<Sent>(_ => new Box(HasArrived: false)));

    protected static Task SendAsync(IHost host, string id) => host.Store().TransactAsync(tx => tx.AppendAsync<Box>(id, new Sent("Oslo")));

    protected static Task ReportAsync(IHost host) => host.Services.GetRequiredService<InstanceReporter>().ReportAsync(default);

    protected static async Task PublishAsync(IHost host, int count)
        => await host.Store().WriteAsync(tx => Enumerable.Range(0, count).ToList().ForEach(_ => tx.Publish(new Credited("ann"))));

    protected static Task UntilCountedAsync(IHost host, string group, long count) => Eventually.HoldsAsync(
        async () => Assert.Equal(count, (await host.Store().GetAsync<Account>(group))?.Balance), $"{group} has counted {count} events");

    protected override void Connect(HostApplicationBuilder builder)
    {
        builder.Environment.ApplicationName = Service;
        builder.Environment.EnvironmentName = EnvironmentName;
        builder.Logging.AddProvider(Log);
        builder.Configuration["ConnectionStrings:redis"] = ConnectionString;
        foreach (var (key, value) in Settings)
        {
            builder.Configuration[key] = value;
        }
    }

    protected Task<IHost> DeployAsync(int build, Action<RedisCoordinationBuilder>? configure = null) => StartAsync(redis =>
    {
        redis.Configure(options => options.Release.Build = $"{build}");
        configure?.Invoke(redis);
    });

    /// <summary>Starts a build, lets it work, and stops it.</summary>
    protected async Task RunAsync(int build, Action<RedisCoordinationBuilder>? configure = null, Func<IHost, Task>? workAsync = null)
    {
        var host = await DeployAsync(build, configure);
        await (workAsync?.Invoke(host) ?? Task.CompletedTask);
        await host.StopAsync();
    }

    /// <summary>Asserts that a build does not start because of one difference, and returns that.</summary>
    protected async Task<string> RefuseAsync(int build, Action<RedisCoordinationBuilder>? configure = null)
    {
        var refusal = await Assert.ThrowsAsync<ReleaseRefusedException>(() => DeployAsync(build, configure));
        return Assert.Single(refusal.Differences);
    }

    private static void NameRecord<TSeat>(RedisCoordinationBuilder redis, string name)
        where TSeat : class
        => redis.Record<TSeat>(record => record.Name(name));

    /// <summary>Returns the holder of the seat A1.</summary>
    private static Task<string> HoldSeatAsync<TSeat>(IHost host, string buyer)
        where TSeat : SeatProperties, new() => host.Store().TransactAsync(async tx =>
        {
            var seat = await tx.GetAsync<TSeat>("A1") ?? new TSeat { Holder = buyer };
            tx.Set("A1", seat);
            return seat.Holder;
        });
}
