using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination.Tests.Features.Reporting;

/// <summary>Tests the names that two services, or two releases of a service, share by accident.</summary>
public abstract class TwoServicesCases : TestHosts
{
    protected const string OldStream = "events:invoice-due";

    protected static readonly TimeSpan OverAMinute = TimeSpan.FromSeconds(61);

    private string _nextService = "";

    protected List<IHost> Running { get; } = [];

    [Fact]
    public async Task Record_class_with_the_same_full_name_in_another_assembly_is_refused()
    {
        var api = await DeployAsync("Api");
        var billing = await DeployAsync("Billing");
        var rentalOfApi = OtherAssembly.Declare<RentalBase>("Api", "Rental", "rental");
        await SetRentalAsync(api, rentalOfApi, "Riding");

        var refusal = await Assert.ThrowsAsync<InvalidOperationException>(
            () => SetRentalAsync(billing, OtherAssembly.Declare<RentalBase>("Billing", "Rental", "rental"), "Unpaid"));

        Assert.Matches(@" Api .*'rental' .*\[Rental, Api\]", refusal.Message);
        Assert.Equal("Riding", await (Task<string>)OtherAssembly.Call(ReadStatusAsync<RentalBase>, rentalOfApi, api)!);
        var health = await HealthAsync(billing, "records");
        Assert.Equal((HealthStatus.Degraded, refusal.Message), (health.Status, health.Description));
        Assert.Equal(HealthStatus.Healthy, (await HealthAsync(api, "records")).Status);
    }

    [Fact]
    public async Task Record_class_stays_usable_in_a_new_version_of_its_assembly()
    {
        var old = await DeployAsync("Api");
        await SetRentalAsync(old, OtherAssembly.Declare<RentalBase>("Api, Version=1.0.0.0", "Rental", "rental"), "Riding");
        var next = await DeployAsync("Api");
        var rental = OtherAssembly.Declare<RentalBase>("Api, Version=2.0.0.0", "Rental", "rental");

        Assert.Equal("Riding", await (Task<string>)OtherAssembly.Call(ReadStatusAsync<RentalBase>, rental, next)!);
    }

    [Fact]
    public async Task Services_that_both_start_with_one_group_warn_and_degrade()
    {
        var api = await DeployAsync("Api", redis => AddHandlerFrom("Api", redis, "returns"));
        var billing = await DeployAsync("Billing", redis => AddHandlerFrom("Billing", Unchecked(redis), "returns"));

        await PassAsync(TimeSpan.Zero);
        var warning = Assert.Single(WarningsOf(api));
        var finding = $"Warning shared-group:{OldStream}:returns:Api:Billing";

        await PassAsync(OverAMinute);
        await AssertDegradedAsync(api, finding);
        await AssertDegradedAsync(billing, finding);
        Assert.Equal(warning, (await HealthAsync(api, "consumers")).Description);
        Assert.Equal([warning], WarningsOf(api));
        Assert.Equal([warning], WarningsOf(billing));

        await StopAsync(billing);
        await PassAsync(TimeSpan.Zero);
        await AssertHealthyAsync(api);
    }

    [Fact]
    public async Task Copy_with_the_name_of_its_original_starts_and_degrades_both_until_one_stops()
    {
        var worker = await DeployAsync("Worker", redis => AddHandlerFrom("Worker", AsCinema(redis), "statistics"));
        await PassAsync(TimeSpan.Zero);
        var mailer = await DeployAsync("Mailer", redis => AddHandlerFrom("Mailer", AsCinema(redis), "statistics"));

        await PassAsync(OverAMinute);

        var finding = $"Warning copied-service:Cinema:{OldStream}:statistics:Mailer:Worker";
        await AssertDegradedAsync(worker, finding);
        await AssertDegradedAsync(mailer, finding);
        Assert.Matches("Mailer and Worker .*Cinema.*'statistics'", Assert.Single(WarningsOf(mailer)));

        // This is also how the rollout of a renamed project ends.
        await StopAsync(worker);
        await PassAsync(OverAMinute);
        await AssertHealthyAsync(mailer);
    }

    [Theory]
    [InlineData("Worker", "Moved", false)]
    [InlineData("Mailer", "Worker", false)]
    [InlineData("Mailer", "Mailer", true)]
    public async Task Same_program_same_class_or_shared_group_is_no_copy(string program, string assemblyOfHandler, bool isShared)
    {
        var worker = await DeployAsync("Worker", redis => AddHandlerFrom("Worker", AsCinema(redis), "statistics"));
        var other = await DeployAsync(program, redis =>
        {
            AddHandlerFrom(assemblyOfHandler, AsCinema(redis), "statistics");
            if (isShared)
            {
                redis.Shares("statistics");
            }
        });

        await PassAsync(OverAMinute);

        AssertNoAlarm(worker, other);
    }

    [Fact]
    public async Task Services_may_share_a_handler_a_job_and_a_saga_or_use_their_own_groups()
    {
        var api = await DeployAsync("Api", redis => AddWork(redis, "Api"));
        var billing = await DeployAsync("Billing", redis => AddWork(redis, "Billing"));

        await PassAsync(TimeSpan.FromMinutes(11));

        AssertNoAlarm(api, billing);

        static void AddWork(RedisCoordinationBuilder redis, string service)
        {
            AddHandlerFrom(service, redis, group: service);
            AddHandlerFrom("Shared", redis, "audit");
            redis.AddRecurringJob<Handler>("report", "0 0 29 2 *");
            redis.AddSaga<Trip>(saga => saga.Step<Book>("book"));
        }
    }

    [Fact]
    public async Task Release_that_adds_a_handler_from_another_assembly_is_no_clash()
    {
        var old = await DeployAsync("Api", redis => AddHandlerFrom("Module", redis, "billing"));
        var next = await DeployAsync("Api", redis =>
        {
            AddHandlerFrom("Module", redis, "billing");
            redis.ConfigureEvent<PaymentDue>(events => events.Stream = OldStream).AddHandler<PaymentDue, Idle<PaymentDue>>("billing");
        });

        await PassAsync(TimeSpan.FromMinutes(11));

        AssertNoAlarm(old, next);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Work_of_a_renamed_event_is_reported_until_it_is_handled(bool isTimer)
    {
        await StrandAsync(Handle<InvoiceDue>, isTimer);
        var next = await DeployAsync("Billing", Handle<PaymentDue>);
        await PassAsync(TimeSpan.FromSeconds(20));
        AssertNoAlarm(next);

        await PassAsync(OverAMinute);
        await PassAsync(OverAMinute);
        var warning = Assert.Single(WarningsOf(next));
        await AssertDegradedAsync(next, $"Failure group:{OldStream}:billing (1) #stranded-work");
        Assert.Equal(warning, (await HealthAsync(next, "consumers")).Description);
        Assert.Contains($"DeleteAsync(\"{OldStream}\", \"billing\")", warning, StringComparison.Ordinal);

        var rollback = await DeployAsync("Billing", Handle<InvoiceDue>);
        await Eventually.TrueAsync(
            async () => await GroupsOf(next).DescribeAsync(OldStream, "billing") is { Lag: 0, Pending: 0 }, "the work is handled");
        await PassAsync(TimeSpan.Zero);
        await AssertHealthyAsync(next);

        await StopAsync(rollback);
        await PassAsync(OverAMinute);
        await AssertHealthyAsync(next);
    }

    [Fact]
    public async Task Stranded_group_of_a_partitioned_stream_is_reported_until_it_is_deleted()
    {
        await StrandAsync(redis =>
        {
            redis.Partition("invoices", 4).Event<InvoiceDue>(due => due.Id);
            Handle<InvoiceDue>(redis);
        });
        var next = await DeployAsync("Billing");
        await PassAsync(OverAMinute);
        await AssertDegradedAsync(next, OldStream);

        Assert.True(await GroupsOf(next).DeleteAsync(OldStream, "billing"));

        await Eventually.HoldsAsync(
            async () =>
            {
                await PassAsync(TimeSpan.Zero);
                await AssertHealthyAsync(next);
            },
            "the health recovers");
        Assert.Empty(await next.Services.Deployment().Backend.GroupDirectory.ListKnownAsync("Billing", default));
    }

    [Fact]
    public async Task Group_that_has_moved_to_another_service_is_not_stranded()
    {
        await StrandAsync(Handle<InvoiceDue>);
        var next = await DeployAsync("Billing");
        await GroupsOf(next).PauseAsync(OldStream, "billing");
        await DeployAsync("Invoices", Handle<InvoiceDue>);

        await PassAsync(OverAMinute);

        AssertNoAlarm(next);
    }

    [Fact]
    public async Task Service_does_not_report_the_group_of_another_service()
    {
        await StrandAsync(Handle<InvoiceDue>);
        var other = await DeployAsync("Api", Handle<PaymentDue>);

        await PassAsync(OverAMinute);

        AssertNoAlarm(other);
    }

    [Fact]
    public async Task Removed_saga_is_reported_but_a_removed_job_or_projection_is_not()
    {
        var old = await DeployAsync("Trips", redis => redis
            .AddSaga<Trip>(saga => saga.Step<Book>("book"))
            .Record<Invoice>(record => record.StartsWith<InvoiceDue>(due => new Invoice(due.Id)))
            .Record<InvoiceRow>(record => record
                .Projects<Invoice>(new InvoiceRow(IsDue: false), invoice => invoice.On<InvoiceDue>((_, _) => new InvoiceRow(IsDue: true))))
            .AddRecurringJob<Handler>("report", "0 0 29 2 *"));
        await RetireAsync(old);
        await old.Store().WriteAsync(tx => tx.Start("7", new Trip("Rome")));
        await old.Store().TransactAsync(tx => tx.AppendAsync<Invoice>("7", new InvoiceDue("7")));
        Assert.True(await old.Services.GetRequiredService<IRecurringJobs>().RunNowAsync("report"));
        var next = await DeployAsync("Trips");

        await PassAsync(OverAMinute);

        Assert.Single(WarningsOf(next));
        await AssertDegradedAsync(next, "Failure group:saga:trip:saga-trip");
    }

    protected static void Handle<TEvent>(RedisCoordinationBuilder redis)
        where TEvent : class
        => redis.AddHandler<TEvent, Idle<TEvent>>("billing");

    /// <summary>Lets a service start as if the other one had not reported yet.</summary>
    protected static RedisCoordinationBuilder Unchecked(RedisCoordinationBuilder redis)
        => redis.Configure(options => options.ReleaseCheckOnlyWarns = true);

    protected static void AddHandlerFrom(string assembly, RedisCoordinationBuilder redis, string group)
    {
        var handler = OtherAssembly.Declare<Idle<InvoiceDue>>(assembly, "Handler");
        OtherAssembly.Call(redis.AddHandler<InvoiceDue, Idle<InvoiceDue>>, handler, group, null);
    }

    [Fact]
    public async Task Required_group_raises_no_alarm_before_or_after_its_service_starts()
    {
        var api = await DeployAsync("Api", redis => redis.ConfigureEvent<InvoiceDue>(events => events.RequiredGroups.Add("billing")));
        await api.Store().WriteAsync(tx => tx.Publish(new InvoiceDue("7")));
        await UntilLagAsync(1);

        await PassAsync(TimeSpan.FromMinutes(11));
        AssertNoAlarm(api);
        await AssertHealthyAsync(api);

        var billing = await DeployAsync("Billing", Handle<InvoiceDue>);
        await UntilLagAsync(0);
        await PassAsync(TimeSpan.FromMinutes(11));
        AssertNoAlarm(api, billing);
        await AssertHealthyAsync(api, billing);

        Task UntilLagAsync(long lag) => Eventually.HoldsAsync(
            async () => Assert.Equal(lag, (await GroupsOf(api).DescribeAsync(OldStream, "billing"))?.Lag), $"{lag} events wait");
    }

    protected static List<string> WarningsOf(IHost host)
    {
        var lines = host.Services.GetRequiredService<LogLines>().Lines;
        var warnings = lines.Where(line => line.Level >= LogLevel.Warning && line.Category == typeof(GroupWatcher).FullName);
        return [.. warnings.Select(line => line.Text)];
    }

    protected static async Task AssertDegradedAsync(IHost host, string finding)
    {
        var health = await HealthAsync(host, "consumers");
        Assert.Equal(HealthStatus.Degraded, health.Status);
        Assert.Contains(finding, health.Data.Findings(), StringComparison.Ordinal);
    }

    protected static async Task AssertHealthyAsync(params IHost[] hosts)
    {
        foreach (var host in hosts)
        {
            var health = await HealthAsync(host, "consumers");
            Assert.True(health.Status == HealthStatus.Healthy, health.Description);
        }
    }

    /// <summary>Lets all running hosts check their groups, before and after the time passes.</summary>
    protected abstract Task PassAsync(TimeSpan time);

    protected abstract void UseDeployment(HostApplicationBuilder builder);

    protected override void Connect(HostApplicationBuilder builder)
    {
        var log = new LogLines();
        builder.Environment.ApplicationName = _nextService;
        builder.Logging.AddProvider(log);
        builder.Services.AddSingleton(log);
        UseDeployment(builder);
    }

    protected async Task<IHost> DeployAsync(string service, Action<RedisCoordinationBuilder>? configure = null)
    {
        _nextService = service;
        var host = await StartAsync(configure);
        Running.Add(host);
        return host;
    }

    protected virtual Task StopAsync(IHost host)
    {
        Running.Remove(host);
        return host.StopAsync();
    }

    /// <summary>Runs and stops a release of the service Billing, which leaves an <see cref="InvoiceDue"/> behind.</summary>
    protected async Task StrandAsync(Action<RedisCoordinationBuilder> configure, bool isTimer = false)
    {
        var old = await DeployAsync("Billing", configure);
        await RetireAsync(old);
        await old.Store().WriteAsync(tx =>
        {
            if (isTimer)
            {
                tx.Schedule(new InvoiceDue("7"), TimeSpan.FromMilliseconds(1));
                return;
            }

            tx.Publish(new InvoiceDue("7"));
        });
    }

    private async Task RetireAsync(IHost host)
    {
        foreach (var own in host.Services.Deployment().Consumers.Registrations)
        {
            await Eventually.TrueAsync(
                async () => await GroupsOf(host).DescribeAsync(own.Stream, own.Group) is not null, "the group exists");
        }

        await PassAsync(TimeSpan.Zero);
        await StopAsync(host);
    }

    private static RedisCoordinationBuilder AsCinema(RedisCoordinationBuilder redis)
        => redis.Configure(options => options.ApplicationName = "Cinema");

    private static void AssertNoAlarm(params IHost[] hosts)
    {
        Assert.Empty(hosts.SelectMany(WarningsOf));
        Assert.Empty(hosts.SelectMany(host => host.Services.Deployment().GroupWatcher.Findings));
    }

    private static IConsumerGroups GroupsOf(IHost host) => host.Services.GetRequiredService<IConsumerGroups>();

    private static async Task<HealthReportEntry> HealthAsync(IHost host, string name)
    {
        var report = await host.Services.GetRequiredService<HealthCheckService>().CheckHealthAsync(check => check.Name == name);
        return report.Entries[name];
    }

    private static Task SetRentalAsync(IHost host, Type rental, string status)
        => (Task)OtherAssembly.Call(SetStatusAsync<RentalBase>, rental, host, status)!;

    private static Task SetStatusAsync<TRental>(IHost host, string status)
        where TRental : RentalBase, new()
        => host.Store().WriteAsync(tx => tx.Set("r1", new TRental { Status = status }));

    private static async Task<string> ReadStatusAsync<TRental>(IHost host)
        where TRental : RentalBase
    {
        var rental = await host.Store().GetAsync<TRental>("r1");
        return rental!.Status;
    }

    [RedisName("invoice-due")]
    public sealed record InvoiceDue(string Id);

    [RedisName("payment-due")]
    public sealed record PaymentDue(string Id);

    [RedisName("invoice")]
    public sealed record Invoice(string Id);

    [RedisName("invoice-row")]
    public sealed record InvoiceRow(bool IsDue);

    [RedisName("trip")]
    public sealed record Trip(string City);

    [RedisName("rental-base")]
    public class RentalBase
    {
        public string Status { get; init; } = "";
    }

    public class Idle<TEvent> : IEventHandler<TEvent>
        where TEvent : class
    {
        public Task HandleAsync(TEvent message, EventContext context, CancellationToken cancellationToken) => Task.CompletedTask;
    }

    private sealed class Book : IStep<Trip>
    {
        public Task<Next<Trip>> RunAsync(Trip state, StepContext context, CancellationToken cancellationToken)
            => throw new NotSupportedException("No test runs this step.");
    }
}
