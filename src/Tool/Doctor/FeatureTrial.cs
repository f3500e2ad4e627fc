using System.Collections.Concurrent;
using AspireRedis.Coordination;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using StackExchange.Redis;

namespace AspireRedis.Tool.Doctor;

/// <summary>The result of using one feature.</summary>
/// <param name="Feature">The name of the feature.</param>
/// <param name="IsOptional">Whether an application can work without the feature.</param>
/// <param name="Error">The reason why the feature does not work; null if it works.</param>
internal sealed record TrialResult(string Feature, bool IsOptional, string? Error)
{
    public override string ToString() => $"{(Error is null ? "ok" : IsOptional ? "missing" : "FAILED"),-8} {Feature}{(Error is null ? "" : $": {Error}")}";
}

/// <summary>
/// Uses each feature of the library once. The names of all keys contain a random text, by which they are deleted afterwards.
/// </summary>
internal sealed class FeatureTrial : IEventHandler<FeatureTrial.Happened>, IChannelHandler<FeatureTrial.Said>, IRecurringJob
{
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(15);

    private readonly string _name = $"doctor-{Guid.NewGuid():N}";
    private readonly ConcurrentDictionary<string, TaskCompletionSource> _arrivals = new();
    private readonly List<TrialResult> _results = [];

    /// <summary>Tries the features, and returns their results. If the library cannot start, this is the only result.</summary>
    public static async Task<IReadOnlyList<TrialResult>> RunAsync(ConfigurationOptions options, CancellationToken cancellationToken)
    {
        var trial = new FeatureTrial();
        await using var deployment = await RedisDeployment.ConnectAsync(options);
        using var host = trial.CreateHost(deployment);
        try
        {
            await trial.TryAsync("start", async token =>
            {
                await deployment.WaitUntilStartedAsync(token);
                await Task.WhenAll(
                    deployment.Primaries.Select(primary => ServerRequirements.CheckAsync(primary, Durability.Memory, token)));
                await host.StartAsync(token);
            }, cancellationToken);
            if (trial._results[0].Error is null)
            {
                await trial.TryFeaturesAsync(host.Services, cancellationToken);
            }
        }
        finally
        {
            await host.StopAsync(CancellationToken.None);
            await (trial._results is [{ Error: not null }] ? Task.CompletedTask
                : trial.TryAsync("clean-up", _ => trial.DeleteKeysAsync(deployment), CancellationToken.None));
        }
        return trial._results;
    }

    public Task HandleAsync(Happened message, EventContext context, CancellationToken cancellationToken)
        => message.Text == "poison" ? throw new PermanentFailureException("The trial needs a dead letter.") : Arrive(message.Text);

    public Task HandleAsync(Said message, CancellationToken cancellationToken) => Arrive(message.Text);

    public Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken) => Arrive("job");

    private static void Expect(bool condition, string otherwise) => _ = condition ? true : throw new InvalidOperationException(otherwise);

    private IHost CreateHost(RedisDeployment deployment)
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Services.AddSingleton(deployment).AddSingleton(this).AddRedisCoordinationCore()
            .Record<Counter>(record => record.Name(_name))
            .ConfigureEvent<Happened>(events => events.Stream = _name)
            .ConfigureChannel<Said>(channel => channel.Name = _name)
            .ConfigureChannel<SaidInShard>(channel => (channel.Name, channel.Sharded) = ($"{_name}-sharded", true))
            .AddHandler<Happened, FeatureTrial>(_name)
            .Record<RecurringJobState>(record => record.Name($"{_name}-job"))
            .Record<RecurringJobDeclaration>(record => record.Name($"{_name}-declaration"))
            .AddRecurringJob<FeatureTrial>(_name, "* * * * * *");
        return builder.Build();
    }

    private async Task TryFeaturesAsync(IServiceProvider services, CancellationToken stopping)
    {
        var (store, events, channels) = (Get<IRedisStore>(), Get<IEventPublisher>(), Get<IChannels>());
        await TryAsync("transactions", async token =>
        {
            await Task.WhenAll(Enumerable.Range(0, 20).Select(_ => store.TransactAsync(
                async tx => tx.Set("a", new Counter(((await tx.GetAsync<Counter>("a"))?.Value ?? 0) + 1)), token)));
            Expect(await store.GetAsync<Counter>("a", token) is { Value: 20 }, "Some changes were lost.");
        }, stopping);
        await TryAsync("locks", token => TakeTurnsAsync(Get<ILeaseProvider>(), "lock", token), stopping);
        await TryAsync("shared locks", token => TakeTurnsAsync(Get<ISharedLeaseProvider>().Exclusive, "shared", token), stopping);
        await TryAsync("semaphores", token => TakeTurnsAsync(Get<ISemaphoreProvider>().WithPermits(1), "permit", token), stopping);
        await TryAsync("events", token => UntilAsync("event", events.PublishAsync(new Happened("event"), token), token), stopping);
        await TryAsync("timers", token => UntilAsync(
            "timer", events.ScheduleAsync(new Happened("timer"), TimeSpan.FromMilliseconds(100), null, token), token), stopping);
        await TryAsync("dead letters", async token =>
        {
            await events.PublishAsync(new Happened("poison"), token);
            while ((await Get<IDeadLetters>().ListAsync(_name, cancellationToken: token)).Items.Count == 0)
            {
                await Task.Delay(50, token);
            }
        }, stopping);
        await TryAsync("jobs", token => UntilAsync("job", Task.CompletedTask, token), stopping);
        await TryAsync("rate limits", async token =>
        {
            var limit = new FixedWindowLimit
            {
                Policy = _name, PermitLimit = 2, Window = TimeSpan.FromDays(1), DecisionTimeout = s_bound / 3,
            };
            // Separate limiters share their limit only through Redis. The test uses four limiter keys, so that one Redis call can
            // contain keys from different cluster slots.
            var leases = await Task.WhenAll(Enumerable.Range(0, 16).Select(async request =>
            {
                await using var limiter = Get<IRateLimiters>().Create(limit, $"{request % 4}");
                using var lease = await limiter.AcquireAsync(1, token);
                return lease.IsAcquired;
            }));
            Expect(leases.Count(isAcquired => isAcquired) == 8, "The limit was not shared.");
        }, stopping);
        await TryAsync("channels", token => EchoAsync(new Said("message"), token), stopping);
        await TryAsync("sharded channels", token => EchoAsync(new SaidInShard("sharded"), token), stopping, isOptional: true);
        foreach (var level in (Durability[])[Durability.Replica, Durability.Fsync])
        {
            await TryAsync($"durability {level}", token => store.WriteAsync(tx => tx.Set("b", new Counter(1)), new() { Durability = level }, token),
                stopping, isOptional: true);
        }

        T Get<T>()
            where T : notnull => services.GetRequiredService<T>();

        async Task EchoAsync<T>(T message, CancellationToken token)
            where T : Said
        {
            await using var subscription = await channels.SubscribeAsync<T>(this, token);
            await UntilAsync(message.Text, channels.SendAsync(message, token), token);
        }
    }

    private async Task TakeTurnsAsync(ILeaseProvider leases, string kind, CancellationToken token)
    {
        var holders = 0;
        await Task.WhenAll(Enumerable.Range(0, 4).Select(async _ =>
        {
            await using var lease = await leases.AcquireAsync($"{_name}:{kind}", cancellationToken: token);
            Expect(Interlocked.Increment(ref holders) == 1, "The lock had two holders.");
            await Task.Delay(10, token);
            Interlocked.Decrement(ref holders);
        }));
    }

    private async Task TryAsync(string feature, Func<CancellationToken, Task> useAsync, CancellationToken stopping, bool isOptional = false)
    {
        using var bound = CancellationTokenSource.CreateLinkedTokenSource(stopping);
        bound.CancelAfter(s_bound);
        try
        {
            await useAsync(bound.Token);
            _results.Add(new(feature, isOptional, null));
        }
        catch (Exception e) when (!stopping.IsCancellationRequested)
        {
            _results.Add(new(feature, isOptional, bound.IsCancellationRequested ? $"No result within {s_bound.TotalSeconds} s." : e.Message));
        }
    }

    private async Task DeleteKeysAsync(RedisDeployment deployment)
    {
        foreach (var primary in deployment.Primaries)
        {
            var cursor = "0";
            do
            {
                var page = await primary.RunAsync(
                    database => database.ExecuteAsync("SCAN", [cursor, "MATCH", $"*{_name}*", "COUNT", 10_000], CommandFlags.DemandMaster), repeatable: true);
                cursor = (string)page[0]!;
                await Task.WhenAll(((RedisKey[])page[1]!)
                    .Select(key => deployment.RunAsync(key, database => database.KeyDeleteAsync(key), repeatable: true)));
            }
            while (cursor != "0");
        }
    }

    private Task Arrive(string text)
    {
        ArrivalOf(text).TrySetResult();
        return Task.CompletedTask;
    }

    private async Task UntilAsync(string text, Task sending, CancellationToken token)
    {
        await sending;
        await ArrivalOf(text).Task.WaitAsync(token);
    }

    private TaskCompletionSource ArrivalOf(string text)
        => _arrivals.GetOrAdd(text, _ => new(TaskCreationOptions.RunContinuationsAsynchronously));

    internal sealed record Counter(int Value);

    internal sealed record Happened(string Text);

    internal record Said(string Text);

    internal sealed record SaidInShard(string Text) : Said(Text);
}
