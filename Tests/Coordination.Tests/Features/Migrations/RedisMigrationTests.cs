using AspireRedis.Harness;
using AspireRedis.LocalServers;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Features.Migrations;

public sealed class RedisMigrationTests(RedisFixture redis) : MigrationCases, IClassFixture<RedisFixture>
{
    private static readonly OrderedIndex<Member> s_all = new("all");
    private static readonly OrderedIndex<Member> s_newer = new("newer");
    private static readonly Partitions s_partitions = new("clubs", 4);

    private string _connectionString = redis.ConnectionString;

    public override async ValueTask InitializeAsync() => await redis.FlushAsync();

    [Fact]
    public async Task New_index_gets_the_records_that_old_code_wrote_after_Redis_lost_its_data()
    {
        var old = await DeployAsync<Member>();
        await SetAsync(old, "lost");
        await redis.FlushAsync();
        await SetAsync(old, "ann");
        await ReportAsync(old);

        var current = await DeployAsync<Member>(WithEmail);
        await SetAsync(current, "bob");

        await Assert.ThrowsAsync<InvalidOperationException>(() => AssertFoundAsync(current, "ann"));
        await current.Store().MigrateAsync<Member>();
        await AssertFoundAsync(current, "ann", "bob");
    }

    [Fact]
    public async Task New_index_gets_the_records_of_old_code_if_new_code_wrote_first_after_Redis_lost_its_data()
    {
        var old = await DeployAsync<Member>();
        await SetAsync(old, "lost");
        await redis.FlushAsync();
        await ReportAsync(old);

        var current = await DeployAsync<Member>(WithList);
        await SetAsync(current, "bob");
        await SetAsync(old, "ann");

        await Assert.ThrowsAsync<InvalidOperationException>(() => CountAsync(current));
        await current.Store().MigrateAsync<Member>();
        Assert.Equal(2, await CountAsync(current));
    }

    [Fact]
    public async Task Health_is_degraded_while_the_commit_that_refuses_older_writers_fails()
    {
        var current = await StartAsync(app => app.Record<Member>(WithEmail).Services.InterceptCommits(
            (commit, storage) => WritesOnlyCatalog(commit) ? throw new InvalidDataException("Planted.") : storage.CommitAsync(commit)));
        await SetAsync(current, "ann");
        await ReportAsync(current);

        await Eventually.HoldsAsync(
            async () => Assert.Contains("Planted.", (await current.CheckRecordsAsync()).Description, StringComparison.Ordinal),
            "the health check names the failure");

        static bool WritesOnlyCatalog(Commit commit) => commit.Writes.Values.ToList() is [{ Key: "member:catalog:{default}:changes" }];
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Instance_counts_as_running_while_its_hosted_services_start_and_stop(bool isConcurrent)
    {
        var reports = (await StartAsync()).Services.GetRequiredService<RedisBackend>().Instances;
        var builder = TestHost.CreateBuilder(name: "slow");
        builder.Services.Configure<HostOptions>(options => options.ServicesStopConcurrently = isConcurrent);
        builder.Services.AddHostedService(_ => new StartAndStopStep(UntilNextReportAsync));
        builder.AddRedisCoordination().NamedAfterHost();
        Connect(builder);
        using var host = builder.Build();

        await host.StartAsync();
        await host.StopAsync();

        await Eventually.TrueAsync(async () => await ReadAsync() is { IsRunning: false }, "the instance counts as stopped");

        async Task<InstanceReport?> ReadAsync() => (await reports.ReadAllAsync(default)).Find(report => report.Service == "slow");

        async Task UntilNextReportAsync()
        {
            var previous = await ReadAsync();
            await Eventually.TrueAsync(
                async () => await ReadAsync() is { IsRunning: true } next && next.At != previous?.At, "the instance has reported");
        }
    }

    [Fact]
    public async Task Instance_keeps_reporting_if_it_is_asked_to_stop_while_an_earlier_service_is_starting()
    {
        var reports = (await StartAsync()).Services.GetRequiredService<RedisBackend>().Instances;
        var database = new TaskCompletionSource();
        var builder = TestHost.CreateBuilder(name: "slow");
        builder.Services.AddHostedService(_ => new LifecycleSteps(starting: database.Task, started: Task.CompletedTask));
        builder.AddRedisCoordination().NamedAfterHost();
        Connect(builder);
        using var host = builder.Build();
        var start = host.StartAsync();
        await Eventually.TrueAsync(async () => await ReadAsync() is not null, "the instance has reported");

        host.Services.GetRequiredService<IHostApplicationLifetime>().StopApplication();

        var previous = await ReadAsync();
        await Eventually.TrueAsync(
            async () => await ReadAsync() is { IsRunning: true } next && next.At != previous!.At, "the instance has reported again");
        database.SetCanceled();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => start);

        async Task<InstanceReport?> ReadAsync() => (await reports.ReadAllAsync(default)).Find(report => report.Service == "slow");
    }

    [Fact]
    public async Task Report_runs_no_health_check_before_the_hosted_services_have_started()
    {
        await StartAsync(app => app.Services
            .AddHostedService(services => new StartAndStopStep(() => ReportAndNoteAsync(services)))
            .AddHealthChecks().AddCheck("database", Check));

        Assert.Equal("initialized", Notes.First());

        async Task ReportAndNoteAsync(IServiceProvider services)
        {
            await services.GetRequiredService<InstanceReporter>().ReportAsync(default);
            Notes.Enqueue("initialized");
        }

        HealthCheckResult Check()
        {
            Notes.Enqueue("checked");
            return HealthCheckResult.Healthy();
        }
    }

    [Fact]
    public async Task Instance_does_not_report_as_healthy_while_a_hosted_service_is_starting()
    {
        var reports = (await StartAsync()).Services.GetRequiredService<RedisBackend>().Instances;
        var database = new TaskCompletionSource();
        var builder = TestHost.CreateBuilder(name: "slow");
        builder.Services.AddHostedService(_ => new LifecycleSteps(starting: Task.CompletedTask, started: database.Task));
        builder.AddRedisCoordination().NamedAfterHost();
        Connect(builder);
        using var host = builder.Build();

        var start = host.StartAsync();
        await Eventually.TrueAsync(async () => await ReadAsync() is { FailedChecks: [{ Name: "start" }] }, "the report shows the start");

        database.SetResult();
        await start;
        await Eventually.TrueAsync(async () => await ReadAsync() is { FailedChecks: [] }, "the report shows no problem");
        await host.StopAsync();

        async Task<InstanceReport?> ReadAsync() => (await reports.ReadAllAsync(default)).Find(report => report.Service == "slow");
    }

    [Fact]
    public async Task Instance_reports_while_the_creation_of_a_health_check_blocks()
    {
        var database = new TaskCompletionSource<IHealthCheck>();
        var check = new HealthCheckRegistration("database", _ => database.Task.Result, null, null);
        var host = await StartAsync(app => app.Services.AddHealthChecks().Add(check));
        var reports = host.Services.GetRequiredService<RedisBackend>().Instances;
        try
        {
            await Eventually.HoldsAsync(async () =>
            {
                var report = Assert.Single(await reports.ReadAllAsync(default));
                Assert.Contains(report.FailedChecks, failed => failed.Name == "database");
            }, "the report names the check");
        }
        finally
        {
            database.SetCanceled();
        }
    }

    [Fact]
    public async Task Idle_old_instance_does_not_disable_a_newer_index_of_a_type_with_empty_partitions()
    {
        var old = await DeployAsync<Member>(WithPartitions);
        var current = await DeployAsync<Member>(record => WithPartitions(record.Index(s_newer)));
        await SetAsync(current, "ann");

        await old.CheckRecordsAsync();

        Assert.Equal("ann", Assert.Single((await current.Store().Query(s_newer).ToPageAsync()).Items).Key);
    }

    [Fact]
    public async Task Lost_partition_refuses_old_code_again()
    {
        var current = await DeployAsync<Member>(WithPartitions);
        await SetAsync(current, "ann");
        Assert.Equal(1, await CountAsync(current));
        await current.CheckRecordsAsync();
        var tag = s_partitions.TagOf("ann");
        await SendAsync(redis.ConnectionString, "DEL", $"member:{tag}:ann", $"member:catalog:{tag}:changes");

        await current.CheckRecordsAsync();

        var old = await DeployAsync<Member>(record => record.Options.Partitions = s_partitions);
        await Assert.ThrowsAsync<InvalidDataException>(() => SetAsync(old, "ann"));
    }

    [Fact]
    public async Task Removed_index_blocks_no_write_after_a_partition_is_lost()
    {
        var first = await DeployAsync<Member>(WithEmail);
        await SetAsync(first, "lost");
        await first.StopAsync();
        var removing = await DeployAsync<Member>(record => record.RemoveIndex("email"));
        await UntilFinishedAsync(removing);
        await removing.StopAsync();
        await SendAsync(redis.ConnectionString, "DEL", "member:{default}:lost", "member:catalog:{default}:changes");

        var current = await DeployAsync<Member>();
        await SetAsync(current, "ann");

        Assert.Equal(new Member("ann"), await current.Store().GetAsync<Member>("ann"));
    }

    [Fact]
    public async Task Query_throws_if_old_code_removes_a_record_from_the_index_during_the_query()
    {
        var old = await DeployAsync<Member>();
        using var proxy = new FaultyProxy(redis.ConnectionString);
        _connectionString = proxy.ConnectionString;
        var current = await DeployAsync<Member>(record => record.Index(s_all));
        await SetAsync(current, "ann");
        var network = new TaskCompletionSource();
        var delayed = proxy.Delay("index:member:{default}:all", network.Task);

        var query = current.Store().Query(s_all).ToPageAsync();
        await delayed.WaitAsync(TimeSpan.FromSeconds(30));
        await SetAsync(old, "ann");
        network.SetResult();

        await Assert.ThrowsAsync<InvalidOperationException>(() => query);
        await current.StopAsync();
    }

    [Fact]
    public async Task Migration_finishes_after_a_key_of_another_program_is_deleted()
    {
        await StoreMembersAsync("ann");
        await SendAsync(redis.ConnectionString, "SET", "member:{default}:bob", "text");
        var current = await DeployAsync<Member>(WithEmail);
        Assert.Equal("bob", await UntilBlockedAsync(current, "delete it with redis-cli"));

        await SendAsync(redis.ConnectionString, "DEL", "member:{default}:bob");

        await UntilFinishedAsync(current);
    }

    [Fact]
    public async Task Migration_finishes_after_its_Redis_user_is_allowed_to_list_keys()
    {
        var rules = new RedisAccessRules("club").Records("member");
        await StoreMembersAsync("ann");
        await SetUserAsync(rules);
        _connectionString += ",user=club,password=secret";
        var current = await DeployAsync<Member>(WithEmail);
        await UntilAsync(current, MigrationState.Blocked, "Add ListsKeys()");

        await SetUserAsync(rules.ListsKeys());

        await UntilFinishedAsync(current);
        await AssertFoundAsync(current, "ann");

        Task SetUserAsync(RedisAccessRules allowed)
            => SendAsync(redis.ConnectionString, "ACL", ["SETUSER", "club", "on", ">secret", .. allowed.ToString().Split(' ')]);
    }

    [Fact]
    public async Task Migration_misses_no_record_when_a_replica_is_promoted_during_its_scan()
    {
        await using var servers = await OwnServers.StartAsync(new() { Replicas = 1, Sentinels = 0 });
        var topology = servers.Redis.Topology;
        _connectionString = topology.ConnectionStringOf(topology.Primary);
        await StoreMembersAsync(Ids(300));
        var migration = (await DeployWithoutJobAsync()).Store().MigrationOf<Member>();
        await migration.ContinueAsync(TimeSpan.Zero, default);
        await migration.ContinueAsync(TimeSpan.Zero, default);

        // Each server scans its keys in a different order, so the stored cursor would skip some.
        _connectionString = topology.ConnectionStringOf(topology.Nodes.Single(node => node != topology.Primary));
        await SendAsync(_connectionString, "REPLICAOF", "NO", "ONE");
        await SendAsync(_connectionString, "CONFIG", "SET", "min-replicas-to-write", 0);
        await StartAsync();
        var promoted = await StartAsync(
            app => app.Record<Member>(WithEmail).Configure(options => options.Durability = Durability.Memory));
        Assert.NotNull(await promoted.Store().MigrationOf<Member>().ReadProgressAsync(default));

        Assert.Empty(await promoted.Store().MigrateAsync<Member>());

        await AssertFoundAsync(promoted, Ids(300));
    }

    protected override void Connect(HostApplicationBuilder builder)
    {
        builder.Configuration["ConnectionStrings:redis"] = _connectionString;

        // Some tests start outdated code, to show what it does if it runs.
        builder.Configuration["Redis:ReleaseCheckOnlyWarns"] = "true";
    }

    protected override Task ReportAsync(IHost host) => host.Services.SkipWaitForReportsAsync();

    protected override Task SoonAsync(IHost host, Func<Task> assertions) => Eventually.HoldsAsync(async () =>
    {
        await host.Services.Deployment().Jobs.RunNowAsync("migrate-member", "all");
        await assertions();
    }, "the assertions hold");

    private static void WithPartitions(RecordBuilder<Member> record) => record.Index(s_all).Options.Partitions = s_partitions;

    private static async Task SendAsync(string connectionString, string command, params object[] arguments)
    {
        var options = RedisConnectionString.Parse(connectionString);
        options.AllowAdmin = true;
        await using var connection = await ConnectionMultiplexer.ConnectAsync(options);
        await connection.GetServers()[0].ExecuteAsync(command, arguments);
    }

    private sealed class LifecycleSteps(Task starting, Task started) : IHostedLifecycleService
    {
        public Task StartingAsync(CancellationToken cancellationToken) => starting;

        public Task StartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public Task StartedAsync(CancellationToken cancellationToken) => started;

        public Task StoppingAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public Task StoppedAsync(CancellationToken cancellationToken) => Task.CompletedTask;
    }

    private sealed class StartAndStopStep(Func<Task> stepAsync) : IHostedService
    {
        public Task StartAsync(CancellationToken cancellationToken) => stepAsync();

        public Task StopAsync(CancellationToken cancellationToken) => stepAsync();
    }
}
