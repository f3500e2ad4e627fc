using System.Collections.Concurrent;
using AspireRedis.Harness;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.TestHost;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

/// <summary>
/// Runs generated handlers, jobs and endpoints, with different code in each attempt,
/// and compares their effects with the <see cref="Model"/>.
/// Attempts crash and stall, commits and replies get lost, dead letters are requeued, and duplicates arrive late.
/// </summary>
/// <remarks>To search further, set <c>ONCE_SEED</c> to the first seed, such as 1000.</remarks>
public abstract partial class OnceCases : IAsyncLifetime
{
    private const int Count = 100;
    private const string Group = "generated";

    // The stream is in the partition of one of the two ledgers, so only some commits are in their event's partition.
    private static readonly string s_stream = $"events:requested:{Ledger.Partitions.TagOf(Ledger.PartitionKeys[0])}";
    private static readonly int s_firstSeed = int.TryParse(Environment.GetEnvironmentVariable("ONCE_SEED"), out var seed) ? seed : 0;

    private readonly List<WebApplication> _hosts = [];
    private readonly ConcurrentDictionary<string, bool> _claims = [];
    private Dictionary<int, Scenario> _scenarios = [];

    /// <summary>Gets the services of the host that has no faults, and runs no generated code.</summary>
    protected IServiceProvider Services => _hosts[0].Services;

    public ValueTask InitializeAsync() => ValueTask.CompletedTask;

    public async ValueTask DisposeAsync()
    {
        await Task.WhenAll(_hosts.Select(host => host.StopAsync()));
        await Task.WhenAll(_hosts.Select(host => host.DisposeAsync().AsTask()));
        GC.SuppressFinalize(this);
    }

    [Fact]
    public async Task Randomly_generated_handler_never_silently_loses_or_repeats_a_write() => AssertNone(await RunEventsAsync());

    [Fact]
    public async Task Randomly_generated_endpoint_never_silently_loses_or_repeats_a_write() => AssertNone(await RunRequestsAsync());

    protected abstract void Connect(WebApplicationBuilder builder);

    /// <summary>Lets retries become due.</summary>
    protected abstract Task LetTimePassAsync();

    protected async Task<List<string>> RunEventsAsync(bool hasPlantedFault = false)
    {
        await StartAsync(s_firstSeed, hasPlantedFault, redis => redis.AddHandler<Requested, Handler>(Group, group =>
        {
            group.CommitIn<Requested>(Ledger.Partitions, requested => requested.PartitionKey);
            group.MaxDeliveries = 2;
            // Each stalled attempt occupies a worker until its duplicate has run.
            group.MaxConcurrency = 2 * Count;
            group.RetryDelay = TimeSpan.FromMilliseconds(1);
            group.MaxRetryDelay = TimeSpan.FromMilliseconds(10);
        }));
        var groups = Services.GetRequiredService<IConsumerGroups>();
        List<string> violations = [];
        // The later rounds are late duplicates.
        for (var round = 0; round < 3; round++)
        {
            await Task.WhenAll(_scenarios.Values.Select(PublishAsync));
            await Eventually.TrueAsync(async () =>
            {
                await Services.GetRequiredService<IDeadLetters>().RequeueAllAsync(s_stream);
                await LetTimePassAsync();
                return await groups.DescribeAsync(s_stream, Group) is { Lag: 0, Pending: 0, DeadLetters: 0 };
            }, "all events are handled");
            violations.AddRange(await FindViolationsAsync());
        }
        AssertAllOutcomesWereReached();
        return violations;
    }

    protected async Task<List<string>> RunRequestsAsync(bool hasPlantedFault = false)
    {
        await StartAsync(s_firstSeed + Count, hasPlantedFault, _ => { });
        foreach (var scenario in _scenarios.Values)
        {
            for (var sent = 0; scenario.Responses.Count < 2; sent++)
            {
                Assert.True(sent < 50, $"The request never ends. {scenario}");
                await SendAsync(scenario, _hosts[1]);
            }
        }
        AssertAllOutcomesWereReached();
        return await FindViolationsAsync();
    }

    private static void AssertNone(List<string> violations)
        => Assert.True(violations.Count == 0, $"{violations.Count} violations. The first one: {violations.FirstOrDefault()}");

    private async Task SendAsync(Scenario scenario, WebApplication host)
    {
        await ExpireClaimsAsync();
        using var http = host.GetTestClient();
        http.DefaultRequestHeaders.Add("Idempotency-Key", IdempotencyKey.Of(scenario.Seed));
        try
        {
            var retention = int.IsEvenInteger(scenario.Seed) ? "full" : "brief";
            using var response = await http.PostAsync($"/{retention}/{scenario.PartitionKey}/{scenario.Seed}", null);
            scenario.Responses.Enqueue(await response.Content.ReadAsStringAsync());
        }
        catch (Exception e) when (e is CrashException or InvalidOperationException or CoordinationException or PartitionException)
        {
            // The test server passes on what would be status 500.
        }
    }

    private async Task StartAsync(int firstSeed, bool hasPlantedFault, Action<RedisCoordinationBuilder> configure)
    {
        _scenarios = Enumerable.Range(firstSeed, Count).ToDictionary(seed => seed, seed => new Scenario(seed));
        for (var number = 0; number < 3; number++)
        {
            var builder = WebApplication.CreateEmptyBuilder(new());
            builder.WebHost.UseTestServer();
            builder.Services.AddRouting().AddSingleton(this);
            var redis = builder.AddRedisCoordination().NamedAfterHost()
                .Record<Ledger>(ledger => ledger.Options.Partitions = Ledger.Partitions)
                .ConfigureEvent<Requested>(events => events.Stream = s_stream);
            if (number > 0)
            {
                configure(redis);
            }
            Connect(builder);
            if (number > 0)
            {
                FaultyStorage.AddTo(builder.Services, hasPlantedFault, onClaim: key => _claims[key] = true);
            }
            var host = builder.Build();
            _hosts.Add(host);
            host.MapPost("/full/{partitionKey}/{seed}", RespondAsync).RequireIdempotencyKey(key => ConfigureKey(key, null));
            host.MapPost("/brief/{partitionKey}/{seed}", RespondAsync).RequireIdempotencyKey(key => ConfigureKey(key, TimeSpan.FromHours(1)));
            await host.StartAsync();
        }

        // The first write claims the name with a commit of its own. The model describes only the commits of the generated programs.
        await Services.GetRequiredService<IRedisStore>().WriteAsync(tx => tx.Set($"{Ledger.PartitionKeys[0]}/first", new Ledger([])));
    }

    private Task PublishAsync(Scenario scenario) => Services.GetRequiredService<IEventPublisher>()
        .PublishAsync(new Requested(scenario.Seed, scenario.PartitionKey), new() { EventId = $"{scenario.Seed}", IsRepeatable = true });

    private async Task<IResult> RespondAsync(int seed, IIdempotentRequest request, IRedisStore store)
    {
        var scenario = _scenarios[seed];
        var attempt = new RequestAttempt(this, scenario, request);
        await scenario.RunAsync(store, attempt);
        if (attempt.HasCalledCommit && seed % 3 > 0)
        {
            return Results.Text("success, whether or not the commit has failed");
        }
        return Results.Text($"{Model.Refused} at {scenario.Now()}", statusCode: StatusCodes.Status409Conflict);
    }

    private async Task<List<string>> FindViolationsAsync()
    {
        List<string> violations = [];
        var store = Services.GetRequiredService<IRedisStore>();
        foreach (var scenario in _scenarios.Values)
        {
            var ledgers = await Task.WhenAll(Ledger.PartitionKeys.Select((_, n) => store.GetAsync<Ledger>(scenario.LedgerOf(n))));
            List<int> effects = [.. ledgers.SelectMany(ledger => ledger?.Calls ?? [])];
            violations.AddRange(Model.FindViolations(scenario, effects)
                .Select(violation => $"{violation}. Effects: {string.Join(' ', effects)}. {scenario}"));
        }
        return violations;
    }

    // Programs that never reach these outcomes would prove nothing.
    private void AssertAllOutcomesWereReached()
    {
        HashSet<string> expected =
        [
            "True", nameof(CrashException), nameof(InvalidOperationException), nameof(PartitionException),
            nameof(RedisOutcomeUnknownException),
        ];
        var outcomes = _scenarios.Values.SelectMany(scenario => scenario.Calls).Select(call => call.Failure ?? $"{call.IsApplied}");
        Assert.Superset(expected, outcomes.ToHashSet());
    }

    private static void ConfigureKey(IdempotencyOptions key, TimeSpan? errorRetention)
    {
        key.ApplicationName = Group;
        key.ErrorRetentionPeriod = errorRetention;
        key.WaitTimeout = TimeSpan.Zero;
        key.Partitions = Ledger.Partitions;
        key.PartitionKey = http => new((string?)http.Request.RouteValues["partitionKey"]);
    }

    /// <summary>Deletes the claims of all running or crashed requests, as if they had expired.</summary>
    private async Task ExpireClaimsAsync()
    {
        var store = Services.GetRequiredService<DeploymentRoot>().Store;
        foreach (var key in _claims.Keys)
        {
            _claims.TryRemove(key, out _);
            await store.TransactAsync(async tx =>
            {
                var raw = (Transaction)tx;
                raw.Use(key);
                if (await raw.ReadAsync(key) is not null)
                {
                    raw.Write(key, value: null, timeToLive: null);
                }
            }, new() { IsRepeatable = true });
        }
    }

    public sealed class Handler(OnceCases test, IRedisStore store) : IEventHandler<Requested>
    {
        public Task HandleAsync(Requested message, EventContext context, CancellationToken cancellationToken)
        {
            var scenario = test._scenarios[message.Seed];
            return scenario.RunAsync(store, new EventAttempt(test, scenario, context));
        }
    }

    private sealed class EventAttempt(OnceCases test, Scenario scenario, EventContext context) : IAttempt
    {
        public async Task<bool?> CommitAsync(Func<IRedisTransaction, Task<string>> function)
            => (await context.CommitAsync(function)).HasCommitted;

        public async Task RunDuplicateAsync()
        {
            var ended = scenario.EndedAttempts;
            await test.PublishAsync(scenario);
            await Eventually.TrueAsync(() => scenario.EndedAttempts > ended, "the duplicate has run");
        }
    }

    private sealed class RequestAttempt(OnceCases test, Scenario scenario, IIdempotentRequest request) : IAttempt
    {
        public bool HasCalledCommit { get; private set; }

        public async Task<bool?> CommitAsync(Func<IRedisTransaction, Task<string>> function)
        {
            HasCalledCommit = true;
            // With this status, a commit that changes nothing is stored only briefly.
            await request.CommitAsync(async tx => Results.Text(await function(tx), statusCode: StatusCodes.Status409Conflict));
            return null;
        }

        public async Task RunDuplicateAsync()
        {
            await test.SendAsync(scenario, test._hosts[2]);
        }
    }
}
