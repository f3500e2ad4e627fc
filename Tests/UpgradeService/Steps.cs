using AspireRedis.UpgradeService.Parts;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace AspireRedis.UpgradeService;

/// <summary>The steps of an upgrade. Each runs in a process of its own.</summary>
internal static class Steps
{
    private static readonly Part[] s_parts =
    [
        new Records(), new Histories(), new Events(), new Timers(), new Jobs(), new Sagas(), new Requests(), new Locks(), new Limits(),
        new Sql(), new Deletions(), new Rollout(),
    ];

    // No assembly has the name of the application, so the host must not look for startup code in one.
    private static readonly string[] s_hostSettings =
        ["--urls=http://127.0.0.1:0", "--hostBuilder:reloadConfigOnChange=false", "--preventHostingStartup=true"];

    /// <summary>Prints the rules of the service's Redis user.</summary>
    public static Task PrintRulesAsync()
    {
        var rules = s_parts.Aggregate(new RedisAccessRules("service").Records("trail"), (all, part) => part.Allow(all));
        Console.WriteLine($"rules: {rules}");
        return Task.CompletedTask;
    }

    /// <summary>Leaves each kind of work in the middle of its life, and then waits to be killed.</summary>
    public static async Task BeginAsync()
    {
        IsFirstLife = true;
        Notes.Add("first release", Release);
        await using var service = Build(works: true);
        await Sql.CreateTablesAsync();
        await StartAsync(service);
        await EachAsync(part => part.BeginAsync());
        if (!HasFaults)
        {
            Console.WriteLine("ready");
            await Task.Delay(Timeout.Infinite);
        }
    }

    /// <summary>Adds more work as another service, which handles nothing.</summary>
    public static async Task AddAsync()
    {
        // A host that has not started runs no relay, so these rows stay in the outbox.
        await using (Build(works: true))
        {
            await Sql.AddUnpublishedAsync();
        }

        await using var front = Build(works: false);
        await StartAsync(front);
        await EachAsync(part => part.AddWhileDownAsync());
        await front.StopAsync();
    }

    /// <summary>Finishes all work, and checks it. Each check leaves a little work for the next.</summary>
    public static async Task CheckAsync()
    {
        Run = Notes.Of("check").Count + 1;
        Notes.Add("check", Release);
        await using var service = Build(works: true);
        await StartAsync(service);
        await EachAsync(part => part.FinishAsync());
        await UntilIdleAndHealthyAsync();
        await EachAsync(part => part.VerifyAsync());
        await StopAsync(service);
    }

    /// <summary>Works together with an instance of another release, which runs the same step.</summary>
    public static async Task ShareAsync()
    {
        Run = Notes.Of("check").Count;
        await using var service = Build(works: true);
        await StartAsync(service);
        await Rollout.WorkAsync();
        await Deletions.WorkAsync();
        await UntilIdleAndHealthyAsync();
        await Rollout.VerifyWorkAsync();
        await StopAsync(service);
    }

    private static WebApplication Build(bool works)
    {
        var name = works ? "service" : "front";
        var builder = WebApplication.CreateBuilder(new WebApplicationOptions
        {
            // Only the setting below ties the new release to the keys of the old one.
            ApplicationName = Release == Checkout ? $"renamed-{name}" : name,
            EnvironmentName = Environments.Production,

            // Old instances get the new setting too, as they do from a configuration that both releases share.
            Args = [.. s_hostSettings, .. Limits.Settings, $"--Redis:ApplicationName={name}"],
        });
        builder.Logging.ClearProviders().AddProvider(new ErrorLog());

        // The steps poll the health checks until they pass, and report the last result themselves.
        builder.Logging.AddFilter(typeof(HealthCheckService).Namespace, LogLevel.None);
        var redis = builder.AddRedisCoordination().AddHeaderSource<UserHeader>();
        builder.AddRedisRateLimits();
        foreach (var part in s_parts)
        {
            part.Declare(redis, works);
        }

        var app = builder.Build();
        app.UseRateLimiter();
        foreach (var part in s_parts)
        {
            part.Map(app);
        }

        Services = app.Services;
        return app;
    }

    private static async Task StartAsync(WebApplication app)
    {
        await app.StartAsync();
        Http.BaseAddress = new Uri(app.Urls.Single());

        // The first transaction of a process also waits for the compiler.
        await Store.TransactAsync(tx => tx.AddWordAsync("starts", Release), Patience);
    }

    private static async Task StopAsync(WebApplication app)
    {
        await app.StopAsync();
        Expect("the errors in the log", "", ErrorLog.Errors.Distinct().Joined());
    }

    private static Task EachAsync(Func<Part, Task> act)
        => Task.WhenAll(s_parts.Select(part => GuardAsync(part.GetType().Name, () => Task.Run(() => act(part)))));

    private static async Task UntilIdleAndHealthyAsync()
    {
        await EventuallyAsync("the busy groups", "", DescribeBusyGroupsAsync);
        await EventuallyAsync("the failed health checks", "", DescribeFailedChecksAsync);
    }

    private static async Task<string> DescribeBusyGroupsAsync()
    {
        var groups = await Get<IConsumerGroups>().ListAsync();

        // The job 'tick' never rests, and the rows of projections are checked by their values.
        return groups
            .Where(group => !group.Group.EndsWith("tick", StringComparison.Ordinal))
            .Where(group => !group.Stream.EndsWith(":changes", StringComparison.Ordinal))
            .Where(group => group is not { Lag: 0, Pending: 0, DeadLetters: 0, LostEntries: 0 })
            .Joined();
    }

    private static async Task<string> DescribeFailedChecksAsync()
    {
        var report = await Get<HealthCheckService>().CheckHealthAsync();
        return report.Entries
            .Where(entry => entry.Value.Status != HealthStatus.Healthy)
            .Select(entry => $"{entry.Key}: {entry.Value.Description}")
            .Joined();
    }

    private sealed class UserHeader : IHeaderSource
    {
        public void AddHeaders(IDictionary<string, string> headers) => headers["user"] = "zoë";
    }
}
