using System.Threading.Channels;
using AspireRedis.Coordination;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using StackExchange.Redis;

namespace AspireRedis.Tool.Doctor;

/// <summary>
/// Uses the basic features once. Jobs and processes consist of transactions and events.
/// The names of all keys contain a random text, by which they are deleted afterwards.
/// </summary>
internal sealed class FeatureTrial : IEventHandler<FeatureTrial.TrialEvent>, IChannelHandler<FeatureTrial.TrialMessage>
{
    private static readonly TimeSpan s_timeout = TimeSpan.FromSeconds(15);

    private readonly string _name = $"doctor-{Guid.NewGuid():N}";
    private readonly Channel<TrialMessage> _received = Channel.CreateUnbounded<TrialMessage>();
    private readonly List<TrialResult> _results = [];
    private IServiceProvider? _services;

    /// <summary>Tries the features, and returns their results. If the library cannot start, this is the only result.</summary>
    public static async Task<IReadOnlyList<TrialResult>> RunAsync(
        ConfigurationOptions options,
        CancellationToken cancellationToken)
    {
        var trial = new FeatureTrial();
        await using var deployment = await RedisDeployment.ConnectAsync(options);
        using var host = trial.CreateHost(deployment);
        trial._services = host.Services;
        try
        {
            await trial.TryAsync("start", token => StartAsync(deployment, host, token), cancellationToken);
            if (trial._results[0].Error is null)
            {
                await trial.TryFeaturesAsync(cancellationToken);
            }
        }
        finally
        {
            await host.StopAsync(CancellationToken.None);
            if (trial._results is not [{ Error: not null }])
            {
                await trial.TryAsync("clean-up", _ => trial.DeleteKeysAsync(deployment), CancellationToken.None);
            }
        }

        return trial._results;
    }

    public Task HandleAsync(TrialEvent message, EventContext context, CancellationToken cancellationToken)
        => throw new PermanentFailureException("The trial needs a dead letter.");

    public async Task HandleAsync(TrialMessage message, CancellationToken cancellationToken)
        => await _received.Writer.WriteAsync(message, cancellationToken);

    private static void Expect(bool condition, string failure)
    {
        if (!condition)
        {
            throw new InvalidOperationException(failure);
        }
    }

    private static async Task StartAsync(RedisDeployment deployment, IHost host, CancellationToken token)
    {
        await deployment.WaitUntilStartedAsync(token);
        var examiner = new ServerExaminer(new ServerNeeds(), new ServerHealthOptions());
        foreach (var primary in deployment.Primaries)
        {
            var findings = await examiner.ExamineAsync(primary, token);
            var obstacles = findings.FindAll(finding => finding.Severity == FindingSeverity.Failure);
            Expect(obstacles is [], string.Join(' ', obstacles));
        }

        await host.StartAsync(token);
    }

    private IHost CreateHost(RedisDeployment deployment)
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Services
            .AddSingleton(deployment)
            .AddSingleton(this)
            .AddRedisCoordinationCore()
            .Record<Counter>(record => record.Name($"{_name}-counter"))
            .ConfigureEvent<TrialEvent>(events => events.Stream = _name)
            .ConfigureEvent<TrialEvent>(events => events.Name = "trial-event")
            .ConfigureChannel<TrialMessage>(channel => channel.Name = _name)
            .AddHandler<TrialEvent, FeatureTrial>(_name)
            .Configure(options => options.ApplicationName = "doctor")
            .Configure(LeaveNoKeys);
        return builder.Build();

        static void LeaveNoKeys(RedisCoordinationOptions options)
        {
            options.Handlers[0] = options.Handlers[0] with { ReportsStrandedWork = false };
            options.Release.IsTool = true;
        }
    }

    private T Get<T>()
        where T : notnull
        => _services!.GetRequiredService<T>();

    private async Task TryFeaturesAsync(CancellationToken stopping)
    {
        var exclusiveLocks = Get<ISharedLeaseProvider>().Exclusive;
        var semaphores = Get<ISemaphoreProvider>().WithPermits(1);
        await TryAsync("transactions", UseTransactionsAsync, stopping);
        await TryAsync("locks", token => UseLockAsync(Get<ILeaseProvider>(), "lock", token), stopping);
        await TryAsync("shared locks", token => UseLockAsync(exclusiveLocks, "shared", token), stopping);
        await TryAsync("semaphores", token => UseLockAsync(semaphores, "permit", token), stopping);
        await TryAsync("events", UseEventsAsync, stopping);
        await TryAsync("rate limits", UseRateLimitsAsync, stopping);
        await TryAsync("channels", UseChannelAsync, stopping);
        foreach (var level in new[] { Durability.Replica, Durability.Fsync })
        {
            await TryAsync($"durability {level}", token => WriteAsync(level, token), stopping, isOptional: true);
        }
    }

    private async Task UseTransactionsAsync(CancellationToken token)
    {
        const int Writers = 20;
        var store = Get<IRedisStore>();
        await Task.WhenAll(Enumerable.Range(0, Writers).Select(_ => store.TransactAsync(IncrementAsync, token)));
        Expect(await store.GetAsync<Counter>("a", token) is { Value: Writers }, "Some changes were lost.");

        static async Task IncrementAsync(IRedisTransaction transaction)
        {
            var counter = await transaction.GetAsync<Counter>("a");
            transaction.Set("a", new Counter((counter?.Value ?? 0) + 1));
        }
    }

    private async Task UseLockAsync(ILeaseProvider leases, string kind, CancellationToken token)
    {
        var holders = 0;
        await Task.WhenAll(HoldAsync(), HoldAsync(), HoldAsync(), HoldAsync());

        async Task HoldAsync()
        {
            await using var lease = await leases.AcquireAsync($"{_name}:{kind}", cancellationToken: token);
            Expect(Interlocked.Increment(ref holders) == 1, "The lock had two holders.");
            await Task.Delay(10, token);
            Interlocked.Decrement(ref holders);
        }
    }

    /// <summary>Follows an event and a timer through their handler, until both are dead letters.</summary>
    private async Task UseEventsAsync(CancellationToken token)
    {
        await Get<IEventPublisher>().PublishAsync(new TrialEvent("event"), token);
        await Get<IRedisStore>().WriteAsync(tx => tx.Schedule(new TrialEvent("timer"), TimeSpan.FromMilliseconds(100)), null, token);
        while (await Get<IDeadLetters>().ListAsync(_name, cancellationToken: token) is { Items.Count: < 2 })
        {
            await Task.Delay(50, token);
        }
    }

    private async Task UseRateLimitsAsync(CancellationToken token)
    {
        var limit = new FixedWindowLimit
        {
            Policy = _name,
            PermitLimit = 2,
            Window = TimeSpan.FromDays(1),
            DecisionTimeout = s_timeout / 3,
        };

        // Separate limiters share their limit only through Redis. The test uses four limiter keys, so that one Redis call can
        // contain keys from different cluster slots.
        var results = await Task.WhenAll(Enumerable.Range(0, 16).Select(RequestAsync));
        Expect(results.Count(isAcquired => isAcquired) == 8, "The limit was not shared.");

        async Task<bool> RequestAsync(int number)
        {
            await using var limiter = Get<IRateLimiters>().Create(limit, $"{number % 4}");
            using var lease = await limiter.AcquireAsync(1, token);
            return lease.IsAcquired;
        }
    }

    private async Task UseChannelAsync(CancellationToken token)
    {
        var message = new TrialMessage("message");
        var channels = Get<IChannels>();
        await using var subscription = await channels.SubscribeAsync(this, token);
        await channels.BroadcastAsync(message, token);
        Expect(await _received.Reader.ReadAsync(token) == message, "Another message has arrived.");
    }

    private async Task WriteAsync(Durability level, CancellationToken token)
        => await Get<IRedisStore>().WriteAsync(tx => tx.Set("b", new Counter(1)), new() { Durability = level }, token);

    private async Task TryAsync(
        string feature,
        Func<CancellationToken, Task> useAsync,
        CancellationToken stopping,
        bool isOptional = false)
    {
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(stopping);
        deadline.CancelAfter(s_timeout);
        try
        {
            await useAsync(deadline.Token);
            _results.Add(new(feature, isOptional, null));
        }
        catch (Exception e) when (!stopping.IsCancellationRequested)
        {
            var error = deadline.IsCancellationRequested ? $"No result within {s_timeout.TotalSeconds} s." : e.Message;
            _results.Add(new(feature, isOptional, error));
        }
    }

    private async Task DeleteKeysAsync(RedisDeployment deployment)
    {
        // Otherwise, the page for operators would list the doctor as a service that has stopped.
        var instance = _services!.GetRequiredService<InstanceReporter>().Describe().Id;
        var reports = deployment.UserKeys.Reports;
        await deployment.RunAsync(reports, database => database.HashDeleteAsync(reports, instance), repeatable: true);
        var others = await deployment.RunAsync(reports, database => database.HashValuesAsync(reports), repeatable: true);
        if (others.Length == 0)
        {
            // A service's user lacks the permission for this. Its name then stays in the set, which does no harm.
            var user = deployment.UserKeys.User;
            Task removing = deployment.RunAsync(reports, database => database.SetRemoveAsync(UserKeys.Reporters, user), repeatable: true);
            await removing.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        foreach (var primary in deployment.Primaries)
        {
            var cursor = "0";
            do
            {
                object[] arguments = [cursor, "MATCH", $"*{_name}*", "COUNT", 10_000];
                var page = await primary.QueryAsync("SCAN", arguments);
                cursor = (string)page[0]!;
                foreach (var key in (RedisKey[])page[1]!)
                {
                    await deployment.RunAsync(key, database => database.KeyDeleteAsync(key), repeatable: true);
                }
            }
            while (cursor != "0");
        }
    }

    internal sealed record Counter(int Value);

    [RedisName("trial-event")]
    internal sealed record TrialEvent(string Text);

    internal sealed record TrialMessage(string Text);
}
