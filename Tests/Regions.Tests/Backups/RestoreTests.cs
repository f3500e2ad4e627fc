using System.Collections.Concurrent;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging.Abstractions;

namespace AspireRedis.Regions.Tests.Backups;

/// <summary>Tests restoring a backup. The backup drill in <c>Tests/Chaos</c> does the same with the whole shop.</summary>
public sealed class RestoreTests
{
    private const string Inside = "192.0.2.1";

    [Fact]
    public async Task Restore_validates_the_TLS_certificate_against_the_real_address_of_the_primary()
    {
        using var directory = new TemporaryDirectory();
        var tls = TestRunTls.Authority.Write(directory.Path, ["127.0.0.1"]);
        var starting = OwnServers.StartAsync();
        await using var empty = await OwnServers.StartAsync(new() { Replicas = 0, Sentinels = 0, Tls = tls });
        await using var backup = await starting;
        TestRunTls.Authority.Write(directory.Path, [Inside]);
        await empty.Server.ExecuteAsync(default, "CONFIG", "SET", "tls-cert-file", tls.CertificateFile, "tls-key-file", tls.KeyFile);
        await using var loaded = backup.Server.Node.Address.Link(null, backup.Redis.Topology.Tls);
        await loaded.ExecuteAsync(default, "SET", "key", "value");
        await using var region = Servers("a", $",sslCaFile={tls.CaFile}", $"{Inside}:6379={empty.Redis.Topology.Primary.Address}");
        await using var other = Servers("b");

        var result = await new RegionRestore(region, other, NullLogger.Instance).RunAsync(new("a", 1), loaded, null, default);

        Assert.Equal(("a", 1), (result.Region, result.Keys));
        Assert.Equal("value", await region.Servers[0].ExecuteAsync(default, "GET", "key"));
    }

    [Fact]
    public async Task Restore_copies_binary_and_large_values_expiry_times_functions_and_all_databases()
    {
        const string Binary = "\0\r\n\u00ff";
        const long Expiry = 4_102_444_800_000;
        await using var empty = await OwnServers.StartAsync();
        await using var backup = await OwnServers.StartAsync();
        var (tls, address) = (empty.Redis.Topology.Tls, empty.Server.Node.Address);
        await using var loaded = backup.Server.Node.Address.Link(null, tls, Eventually.DefaultBound);
        // Without compression, the large value exceeds what a restore writes before it waits for the replicas.
        await loaded.PipelineAsync(default,
        [
            ["CONFIG", "SET", "rdbcompression", "no"], ["SETRANGE", "large", 17 << 20, "x"], ["SET", Binary, Binary, "PXAT", Expiry],
            ["FUNCTION", "LOAD", "#!lua name=own\nredis.register_function('one', function() return 1 end)"],
            ["SELECT", 3], .. Enumerable.Range(0, 1200).Select(i => new object[] { "SET", i, i }),
        ]);
        await using var region = Servers("a", tls?.Suffix ?? "", $"{Inside}:6379={address}");
        await using var other = Servers("b");

        var result = await new RegionRestore(region, other, NullLogger.Instance).RunAsync(new("a", 1), loaded, null, default);

        Assert.Equal(1202, result.Keys);
        Assert.Equal([(17L << 20) + 1, Binary, Expiry, 1L, "OK", 1200L], await region.Servers[0].PipelineAsync(default,
            ["STRLEN", "large"], ["GET", Binary], ["PEXPIRETIME", Binary], ["FCALL", "one", 0], ["SELECT", 3], ["DBSIZE"]));
    }

    [Fact]
    public async Task Restored_jobs_and_events_are_listed_and_wait_until_an_operator_resumes_them()
    {
        await using var empty = await OwnServers.StartAsync();
        await using var backup = await OwnServers.StartAsync();
        await using var loaded = backup.Server.Node.Address.Link(null, backup.Redis.Topology.Tls);
        using (var before = CreateService(backup, []))
        {
            // The host never starts, so its work stays undone.
            await before.Services.GetRequiredService<IConsumerGroups>().CreateAsync("events:sale", "mail", StartPosition.Beginning);
            await before.Services.GetRequiredService<IConsumerGroups>().CreateAsync("events:sale", "stock", StartPosition.Beginning);
            await before.Services.GetRequiredService<IEventPublisher>().PublishAsync(new Sale(1));
            await before.Services.GetRequiredService<IRecurringJobs>().RunNowAsync("payout");
        }
        await loaded.ExecuteAsync(default, "ZADD", "events:late:{default}:schedule", 1, "due", long.MaxValue, "not due");
        ConcurrentQueue<string> done = [];
        using var service = CreateService(empty, done);
        await service.StartAsync();
        await Eventually.TrueAsync(
            async () => await empty.Server.ExecuteAsync(default, "EXISTS", UserKeys.Reporters) is 1L, "the service has reported");
        await using var region = Servers(empty);
        await using var other = Servers("b");
        var restore = new RegionRestore(region, other, NullLogger.Instance);

        var result = await restore.RunAsync(new("a", 1), loaded, null, default);

        Assert.Equal(
            [
                "all groups of events:late:{default}, scheduled events that are due: 1",
                "group mail of events:sale:{default}, unfinished events: 1",
                "group stock of events:sale:{default}, unfinished events: 1",
                "job payout is due",
            ],
            result.Repeats);
        var reporter = service.Services.GetRequiredService<InstanceReporter>();
        await Eventually.TrueAsync(
            () => reporter.Describe().FailedChecks
                .Count(check => check.Description!.Contains(RestoreHold.Key, StringComparison.Ordinal)) == 3,
            "both groups and the job report that they wait");
        Assert.Empty(done);

        var groups = service.Services.GetRequiredService<IConsumerGroups>();
        await groups.PauseAsync("events:sale", "mail");
        Assert.True(await restore.ResumeAsync(default));

        await Eventually.TrueAsync(() => done.Count >= 2, "the job and a group run");
        Assert.Equal(["payout", "stock"], done.Order());
        Assert.Equal(1, (await groups.DescribeAsync("events:sale", "mail"))!.Lag);
        await service.StopAsync();
    }

    [Fact]
    public async Task Stalled_restore_cannot_overwrite_data_after_it_was_repeated()
    {
        await using var empty = await OwnServers.StartAsync();
        await using var backup = await OwnServers.StartAsync();
        await using var loaded = backup.Server.Node.Address.Link(null, backup.Redis.Topology.Tls);
        await loaded.PipelineAsync(default, [.. Enumerable.Range(0, 2000).Select(i => new object[] { "SET", i, i })]);
        await using var region = Servers(empty);
        await using var other = Servers("b");
        var restore = new RegionRestore(region, other, NullLogger.Instance);
        var stalled = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        using var woken = new ManualResetEventSlim();
        var stall = new AfterEachPage(() =>
        {
            stalled.TrySetResult();
            woken.Wait(Eventually.DefaultBound);
        });
        var first = Task.Run(() => restore.RunAsync(new("a", 1), loaded, stall, default));
        await stalled.Task.WaitAsync(Eventually.DefaultBound);
        await restore.RunAsync(new("a", 1), loaded, null, default);
        await empty.Server.ExecuteAsync(default, "FLUSHALL");

        woken.Set();

        await Assert.ThrowsAsync<RegionException>(() => first);
        Assert.Equal(0L, await empty.Server.ExecuteAsync(default, "DBSIZE"));
    }

    [Fact]
    public async Task Overtaken_restore_does_not_open_the_region_of_a_later_one()
    {
        await using var empty = await OwnServers.StartAsync();
        await using var backup = await OwnServers.StartAsync();
        await using var loaded = backup.Server.Node.Address.Link(null, backup.Redis.Topology.Tls);
        await loaded.PipelineAsync(default, [.. Enumerable.Range(0, 2000).Select(i => new object[] { "SET", i, i })]);
        await using var region = Servers(empty);
        await using var other = Servers("b");
        var restore = new RegionRestore(region, other, NullLogger.Instance);

        // With this key, the first restore waits for consumers to stop. Without it, the second does not.
        await empty.Server.ExecuteAsync(default, "SADD", UserKeys.Reporters, "default");
        using var cancelling = new CancellationTokenSource();
        var first = restore.RunAsync(new("a", 1), loaded, null, cancelling.Token);
        await Eventually.TrueAsync(
            async () => await empty.Server.ExecuteAsync(default, "CLIENT", "LIST") is string clients
                && clients.Contains("cmd=exists", StringComparison.Ordinal),
            "the first restore has seen the key");
        await empty.Server.ExecuteAsync(default, "DEL", UserKeys.Reporters);
        var failing = new AfterEachPage(() => throw new InvalidOperationException("The second restore fails."));
        await Assert.ThrowsAsync<InvalidOperationException>(() => restore.RunAsync(new("a", 1), loaded, failing, default));

        await cancelling.CancelAsync();

        await Assert.ThrowsAnyAsync<Exception>(() => first);
        Assert.Equal(2L, await empty.Server.ExecuteAsync(default, "EXISTS", WritePermit.RestoringKey, RestoreHold.Key));
    }

    [Fact]
    public async Task Restore_into_a_region_with_data_changes_nothing()
    {
        await using var used = await OwnServers.StartAsync();
        await using var backup = await OwnServers.StartAsync();
        await using var loaded = backup.Server.Node.Address.Link(null, backup.Redis.Topology.Tls);
        await used.Server.ExecuteAsync(default, "SET", "order", "1");
        await using var region = Servers(used);
        await using var other = Servers("b");

        var refused = await Assert.ThrowsAsync<RegionException>(
            () => new RegionRestore(region, other, NullLogger.Instance).RunAsync(new("a", 1), loaded, null, default));

        Assert.False(refused.IsChanged);
        Assert.Equal(1L, await used.Server.ExecuteAsync(default, "DBSIZE"));
    }

    private static IHost CreateService(OwnServers servers, ConcurrentQueue<string> done)
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Configuration["ConnectionStrings:redis"] = servers.ConnectionString;
        builder.Services.AddSingleton(done).AddRedisCoordinationCore()
            .AddHandler<Sale, Worker>("mail")
            .AddHandler<Sale, Worker>("stock")
            .AddRecurringJob<Worker>("payout", "0 0 29 2 *");
        return builder.Build();
    }

    private static RegionServers Servers(OwnServers own)
        => Servers("a", own.Redis.Topology.Tls?.Suffix ?? "", $"{Inside}:6379={own.Server.Node.Address}");

    private static RegionServers Servers(string name, string tls = "", string map = "")
    {
        var region = new RegionDefinition
        {
            Name = name, ConnectionString = $"127.0.0.1:1,serviceName={name}{tls}", Servers = map == "" ? "127.0.0.1:1" : $"{Inside}:6379",
            EndpointMap = map,
        };
        region.Validate();
        return new(region, fromOutside: false, TimeSpan.FromSeconds(5));
    }

    /// <summary>Runs an action on the restore's own thread.</summary>
    internal sealed class AfterEachPage(Action action) : IProgress<RegionProgress>
    {
        public void Report(RegionProgress value) => action();
    }

    internal sealed record Sale(int Number);

    private sealed class Worker(ConcurrentQueue<string> done) : IEventHandler<Sale>, IRecurringJob
    {
        public Task HandleAsync(Sale message, EventContext context, CancellationToken cancellationToken) => RecordAsync(context.Group);

        public Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken) => RecordAsync(context.Name);

        private Task RecordAsync(string name)
        {
            done.Enqueue(name);
            return Task.CompletedTask;
        }
    }
}
