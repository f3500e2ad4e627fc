using AspireRedis.Harness;
using AspireRedis.Hosting;
using AspireRedis.LocalServers;
using AspireRedis.Puppet.Holding;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Registration;

/// <summary>Uses each feature as a Redis user with only its <see cref="RedisAccessRules"/>.</summary>
public sealed class AclTests
{
    private static readonly OrderedIndex<Account, long> s_byBalance = new("all", account => account.Balance > 0 ? account.Balance : null);
    private static readonly UniqueIndex<Account, long> s_balance = new("balance", account => account.Balance);
    private static readonly RedisScript s_count
        = RedisScript.FromText("count", "redis.call('SET', KEYS[1], (redis.call('GET', KEYS[1]) or 0) + 1) return redis.call('GET', KEYS[1])");
    private static readonly LeaseOptions s_long = new() { Ttl = TimeSpan.FromSeconds(60), WaitTimeout = TimeSpan.FromSeconds(30) };

    private static readonly RedisTopologyOptions s_replicated = new() { Replicas = 1, Sentinels = 0 };

    private static readonly Dictionary<string, RedisAccessRules> s_users = new()
    {
        ["leases"] = new RedisAccessRules("leases").Locks("job:"),
        ["inspector"] = new RedisAccessRules("inspector").InspectsLocks("job:"),
        ["jobs"] = new RedisAccessRules("jobs").Jobs("report", "import"),
        ["limits"] = new RedisAccessRules("limits").RateLimits("bucket", "fixed", "sliding", "concurrency").GroupLimits("x"),
        ["redlock"] = new RedisAccessRules("redlock").Redlocks("job:"),
        ["records"] = new RedisAccessRules("records").Records("account"),
        ["histories"] = new RedisAccessRules("histories").Histories("wallet").Publishes("events:wallet").ListsKeys(),
        ["publisher"] = new RedisAccessRules("publisher").Publishes("events:numbered", "{own}:numbers"),
        ["consumer"] = new RedisAccessRules("consumer").Records("account").Handles("g", "events:numbered", "{own}:numbers"),
        ["channels"] = new RedisAccessRules("channels").Channels("said"),
        ["requests"] = new RedisAccessRules("requests").Records("account").IdempotencyKeys("bank"),
    };

    // StackExchange.Redis tries these commands when it connects, but works without them.
    private static readonly HashSet<string> s_dispensable =
    [
        "config|get", "cluster|slots", "client|setinfo", "sentinel|masters", "subscribe", "__Booksleeve_TieBreak",
        "__Booksleeve_MasterChanged",
    ];

    [Fact]
    public async Task ACL_rules_allow_exclusive_leases()
    {
        await using var own = await StartAsync("leases");
        await using var first = await ConnectAsync(own, "leases");
        await using var second = await ConnectAsync(own, "leases");
        await UseAsync(first.Leases, second.Leases, "job:1");

        await NothingWasRefusedAsync(own);
        await RefusedAsync(() => first.Leases.AcquireAsync("other:1"));
    }

    [Fact]
    public async Task ACL_rules_allow_inspecting_leases()
    {
        await using var own = await StartAsync("inspector");
        await using var admin = await TestClient.ConnectAsync(own.ConnectionString);
        await using var held = await admin.Leases.AcquireAsync("job:1", s_long);
        await using var client = await ConnectAsync(own, "inspector");
        Assert.Equal(held.FencingToken, (await new LeaseInspector(client.Deployment).DescribeAsync("job:1")).FencingToken);
        await using var permit = await admin.Semaphores.WithPermits(1).AcquireAsync("job:3", s_long);
        Assert.NotNull((await new LeaseInspector(client.Deployment).DescribeAsync("job:3")).Holder);

        await NothingWasRefusedAsync(own);
        await RefusedAsync(() => client.Leases.AcquireAsync("job:2"));
    }

    [Fact]
    public async Task Narrower_rules_allow_inspecting_the_leases_that_they_cover()
    {
        await using var own = await OwnServers.StartAsync();
        var login = await own.Redis.AddUserAsync(s_users["inspector"], word => word switch
        {
            "%R~{job:*" => "%R~job:*",
            "+lrange)" => "+zrange)",
            _ => word,
        });
        await using var admin = await TestClient.ConnectAsync(own.ConnectionString);
        await using var client = await TestClient.ConnectAsync($"{own.ConnectionString},{login}");
        await using var dictated = await admin.Leases.AcquireAsync("job:1", s_long with { UseNameAsKey = true });
        await using var writer = await admin.SharedLeases.Exclusive.AcquireAsync("job:{2}", s_long);
        var inspector = new LeaseInspector(client.Deployment);

        Assert.Equal(dictated.FencingToken, (await inspector.DescribeAsync("job:1")).FencingToken);
        Assert.NotNull((await inspector.DescribeAsync("job:{2}")).Holder);
        Assert.Null((await inspector.DescribeAsync("job:3")).Holder);
        await NothingWasRefusedAsync(own);
    }

    [Fact]
    public async Task ACL_rules_allow_shared_leases_and_semaphores()
    {
        await using var own = await StartAsync("leases");
        await using var first = await ConnectAsync(own, "leases");
        await using var second = await ConnectAsync(own, "leases");
        await UseAsync(first.SharedLeases.Exclusive, second.SharedLeases.Exclusive, "job:1");
        await UseAsync(first.SharedLeases.Exclusive, second.SharedLeases.Shared, "job:2");
        await UseAsync(first.Semaphores.WithPermits(1), second.Semaphores.WithPermits(1), "job:3");
        await NothingWasRefusedAsync(own);
    }

    [Fact]
    public async Task ACL_rules_allow_recurring_jobs_and_leader_services()
    {
        await using var own = await StartAsync("jobs");
        var first = await RunAsync();
        await using var next = await RunAsync();
        await using var admin = await TestClient.ConnectAsync(own.ConnectionString);
        await admin.UntilQueuedAsync("leader:import", 1);
        Assert.True(await next.Jobs.PauseAsync("report"));
        Assert.True(await next.Jobs.ResumeAsync("report"));
        Assert.True(await next.Jobs.RunNowAsync("report"));
        await next.Jobs.SetAsync("report", "{tenant}:fence", "* * * * * *");
        await first.DisposeAsync();
        await Eventually.TrueAsync(async () => (await next.Jobs.ListByNameAsync("report"))!.Items
            .Count(job => job.History.Any(run => run.Outcome == RecurringJobOutcome.Succeeded)) == 2, "both jobs run");
        // These changes conflict, so they also need the lock of the record.
        await using (var other = await RunAsync())
        {
            await Task.WhenAll(Enumerable.Range(0, 20).Select(n => (n % 2 == 0 ? next : other).Jobs.CancelAsync("report")));
        }
        Assert.True(await next.Jobs.RemoveAsync("report", "{tenant}:fence"));
        await NothingWasRefusedAsync(own);

        Task<Instance> RunAsync() => Instance.StartAsync($"{own.ConnectionString},user=jobs,password=secret", app => app
            .AddRecurringJob<Report>("report", "* * * * * *").AddLeaderService<Import>("import"));
    }

    [Fact]
    public async Task ACL_rules_allow_rate_limits()
    {
        await using var own = await StartAsync("limits");
        await using var first = await ConnectAsync(own, "limits");
        await using var second = await ConnectAsync(own, "limits");
        foreach (var limit in new RedisRateLimit[]
        {
            new TokenBucketLimit { Policy = "bucket", TokenLimit = 2, TokensPerPeriod = 10, QueueLimit = 2 },
            new FixedWindowLimit { Policy = "fixed", PermitLimit = 2, Window = TimeSpan.FromMilliseconds(200), QueueLimit = 2 },
            new SlidingWindowLimit { Policy = "sliding", PermitLimit = 2, Window = TimeSpan.FromMilliseconds(200), QueueLimit = 2 },
            new ConcurrencyLimit { Policy = "concurrency", PermitLimit = 2, QueueLimit = 2 },
            new ConcurrencyLimit { Policy = "group-concurrency", PermitLimit = 2, QueueLimit = 2 },
            new TokenBucketLimit { Policy = "group-rate", TokenLimit = 2, TokensPerPeriod = 10, QueueLimit = 2 },
        })
        {
            await using var one = first.Limiters.Create(limit with { DecisionTimeout = TimeSpan.FromSeconds(5) }, "x");
            await using var other = second.Limiters.Create(limit with { DecisionTimeout = TimeSpan.FromSeconds(5) }, "x");
            var taken = await one.AcquireAsync(2);
            Assert.True(taken.IsAcquired);
            var waiting = other.AcquireAsync().AsTask();
            await Eventually.TrueAsync(() => waiting.IsCompleted || other.GetStatistics()!.CurrentQueuedCount == 1, "the caller is queued");
            taken.Dispose();
            using var lease = await waiting.WaitAsync(TimeSpan.FromSeconds(30));
            Assert.True(lease.IsAcquired);
            Assert.True(lease.TryGetMetadata(RateLimitMetadata.Status, out var status));
            Assert.Equal(RateLimitSource.Redis, status!.Source);
        }
        await NothingWasRefusedAsync(own);
    }

    [Fact]
    public async Task ACL_rules_allow_Redlock_leases()
    {
        await using var own = await OwnServers.StartAsync(RedlockNodes.Of(3));
        foreach (var node in own.Redis.Topology.LockNodeConnectionStrings)
        {
            await SetUserAsync(node, "redlock");
        }
        void AsUser(AspireRedis.Coordination.RedlockOptions options)
        {
            var nodes = options.Nodes.ToList();
            options.Nodes.Clear();
            nodes.ForEach(n => options.Nodes.Add($"{n},user=redlock,password=secret"));
        }
        await using var first = await RedlockClient.ConnectAsync(own.Redis, AsUser);
        await using var second = await RedlockClient.ConnectAsync(own.Redis, AsUser);
        await UseAsync(first.Leases, second.Leases, "job:1");
        foreach (var node in own.Redis.Topology.LockNodeConnectionStrings)
        {
            await NothingWasRefusedAsync(node);
        }
    }

    [Fact]
    public async Task ACL_rules_allow_record_history_migration_and_erasure()
    {
        await using var own = await StartAsync(s_replicated, "histories");

        await RecordTour.RunAsync("wallet", configure => HostAsync(own, "histories", configure));

        await NothingWasRefusedAsync(own);
    }

    [Fact]
    public async Task ACL_rules_allow_records_indexes_and_record_locks()
    {
        await using var own = await StartAsync(s_replicated, "records");
        await using var one = await HostAsync(own, "records", Declare);
        await using var other = await HostAsync(own, "records", Declare);
        await using var admin = await TestHost.StartAsync(own.ConnectionString);
        var options = new RedisTransactionOptions { Timeout = Eventually.DefaultBound };

        // The held lock makes both hosts queue for the record.
        var held = await admin.Leases.AcquireAsync(RecordType.LockOf("account:{default}:a"), s_long);
        var credits = Task.WhenAll(one.Store.TransactAsync(CreditAsync, options), other.Store.TransactAsync(CreditAsync, options));
        await Eventually.TrueAsync(async () => (await admin.Get<ILeaseInspector>().DescribeAsync(held.Resource)).Waiting == 2, "both wait");
        await held.DisposeAsync();
        await credits;
        Assert.Equal([new("a", new Account(2))], (await one.Store.Query(s_byBalance).ToPageAsync()).Items);
        Assert.Equal(1, await one.Store.Query(s_byBalance).From(2).CountAsync());
        Assert.Equal([null, new Account(2)], await one.Store.GetManyAsync<Account>([Guid.Empty, "a"]));
        await one.Store.WriteAsync(tx => tx.Delete<Account>("a"));
        Assert.Empty((await one.Store.Query(s_byBalance).Descending().ToPageAsync()).Items);
        Assert.Equal("brief", (await one.Store.FindAsync(s_balance, new Account(0).Balance))?.Key);
        await IndexSweeper.SweepAsync(one.Get<DeploymentRoot>().Store, DateTimeOffset.UtcNow.AddDays(1), default);

        await NothingWasRefusedAsync(own);
        await RefusedAsync(() => one.Store.GetAsync<Numbered>("a"));
        await RefusedAsync(() => one.Events.PublishAsync(new Numbered(1)));

        static async Task CreditAsync(IRedisTransaction tx)
        {
            await tx.CreditAsync("a");
            tx.Set("brief", new Account(0), TimeSpan.FromHours(1));
        }

        static void Declare(RedisCoordinationBuilder app) => app.Record<Account>(record => record.Index(s_byBalance).Index(s_balance));
    }

    [Theory]
    [InlineData(null, null)]
    [InlineData("{own}:numbers", null)]
    [InlineData("events:numbered", 4)]
    public async Task ACL_rules_allow_events_timers_handlers_and_dead_letters(string? name, int? partitions)
    {
        await using var own = await StartAsync(s_replicated, "publisher", "consumer");
        var topic = partitions is { } count ? Numbered.Topic(name!, count) : new(name);
        await using var publisher = await HostAsync(own, "publisher", app => app.ConfigureEvent<Numbered>(topic.Configure));
        var (letters, groups) = (publisher.Get<IDeadLetters>(), publisher.Get<IConsumerGroups>());
        await using var first = await ConsumerAsync(deletesHandled: false);
        await Task.WhenAll(Enumerable.Range(0, 10).Select(n => publisher.Events.PublishAsync(new Numbered(n))));
        await publisher.Store.WriteAsync(tx => tx.Schedule(new Numbered(11), TimeSpan.FromMilliseconds(1)));
        await publisher.Store.WriteAsync(tx => tx.Schedule(new Numbered(12), TimeSpan.FromHours(1), "2"));
        await publisher.Store.WriteAsync(tx => tx.CancelScheduled<Numbered>("2"));
        await UntilAsync(first, credits: 9, deadLetters: 2);

        // This instance takes over from the first one.
        await using var second = await ConsumerAsync(deletesHandled: true);
        await first.StopAsync();
        Assert.True(await letters.DeleteAsync(topic.Name, (await letters.ListAsync(topic.Name)).Items[0].Id));
        Assert.Equal(1, (await letters.RequeueAllAsync(topic.Name, new() { Reason = "" }, evenIfCompensated: true)).Count);
        await Task.WhenAll(Enumerable.Range(20, 10).Select(n => publisher.Events.PublishAsync(new Numbered(n))));
        await UntilAsync(second, credits: 19, deadLetters: 1);
        await Eventually.TrueAsync(async () => await groups.ListAsync() is [{ Consumers: 1 }], "only the second instance counts");

        Assert.True(await second.Get<IConsumerGroups>().CreateAsync(topic.Name, "replay", StartPosition.Beginning));
        Assert.True(await second.Get<IConsumerGroups>().PauseAsync(topic.Name, "replay"));
        Assert.Equal(1, await second.Get<IConsumerGroups>().RestartAsync(topic.Name, "replay", StartPosition.At(DateTimeOffset.UtcNow)));
        Assert.True(await second.Get<IConsumerGroups>().DeleteAsync(topic.Name, "replay"));
        Assert.Equal(0, await groups.CountScheduledAsync(topic.Name));
        await new StreamTrimmer(publisher.Get<RedisDeployment>()).TrimAsync(topic.KeyOf("0"), TimeSpan.Zero);
        await second.StopAsync();
        await NothingWasRefusedAsync(own);
        await RefusedAsync(() => groups.DeleteAsync(topic.Name, "g"));
        await RefusedAsync(() => publisher.Events.PublishAsync(new Audited("other")));

        Task<TestHost> ConsumerAsync(bool deletesHandled) => HostAsync(own, "consumer", app => app
            .ConfigureEvent<Numbered>(topic.Configure).AddHandler<Numbered, Counter>("g", group =>
            {
                group.CommitInDefaultPartition<Numbered>();
                group.MinIdle = TimeSpan.FromSeconds(2);
                (group.RetryDelay, group.MaxDeliveries, group.DeleteHandled) = (TimeSpan.FromMilliseconds(10), 4, deletesHandled);
            }));

        Task UntilAsync(TestHost host, int credits, int deadLetters) => Eventually.HoldsAsync(async () =>
        {
            var status = Assert.Single(await groups.ListAsync());
            Assert.Equal((credits, deadLetters, 0), (await host.Store.BalanceAsync("a"), status.DeadLetters, status.Pending));
        }, "all events have ended");
    }

    [Fact]
    public async Task ACL_rules_allow_channel_messages()
    {
        await using var own = await StartAsync("channels");
        await using var host = await HostAsync(own, "channels");
        var listener = new Listener();

        await using (await host.Get<IChannels>().SubscribeAsync(listener))
        {
            await host.Get<IChannels>().BroadcastAsync(new Said("alone"));
            await host.Store.WriteAsync(tx => tx.Broadcast(new Said("committed")));
            await Eventually.TrueAsync(() => listener.Texts is ["alone", "committed"], "both messages arrive");
        }

        await NothingWasRefusedAsync(own);
        await RefusedAsync(() => host.Get<IChannels>().BroadcastAsync(new Audited("other")));
    }

    [Fact]
    public async Task ACL_rules_allow_batch_handlers()
    {
        await using var own = await StartAsync("consumer");
        await using var host = await HostAsync(own, "consumer", app => OrderedCredits.AddTo(app.ConfigureEvent<Credited>(events =>
        {
            events.Stream = "events:numbered";
            events.OrderingKey = credit => credit.AccountId;
        })));

        await OrderedCredits.RunAsync(host);

        await NothingWasRefusedAsync(own);
    }

    [Fact]
    public async Task ACL_rules_allow_idempotent_requests()
    {
        await using var own = await StartAsync("requests");
        var builder = TestHost.CreateWebBuilder($"{own.ConnectionString},user=requests,password=secret");
        builder.AddRedisCoordination().NamedAfterHost();
        await using var app = builder.Build();
        app.MapPost("/", (IIdempotentRequest request) => request.CommitAsync(
            async tx => $"{await tx.CreditAsync("a")} {request.Id}")).RequireIdempotencyKey(key => key.ApplicationName = "bank");
        await app.StartAsync();
        using var http = new HttpClient { BaseAddress = new Uri(app.Urls.Single()), DefaultRequestHeaders = { { "Idempotency-Key", IdempotencyKey.Of("1") } } };

        var answers = await Task.WhenAll(Enumerable.Range(0, 3).Select(
            async _ => await (await http.PostAsync("/", null)).EnsureSuccessStatusCode().Content.ReadAsStringAsync()));

        Assert.StartsWith("1 ", Assert.Single(answers.Distinct()), StringComparison.Ordinal);
        await NothingWasRefusedAsync(own);
    }

    [Theory]
    [InlineData("")]
    [InlineData("a +@all")]
    [InlineData("a)")]
    public void Name_cannot_inject_extra_ACL_rules(string name)
        => Assert.Throws<ArgumentException>("names", () => new RedisAccessRules("user").Records(name));

    [Fact]
    public async Task ACL_rules_allow_a_client_to_follow_the_primary()
    {
        await using var own = await OwnServers.StartAsync(new());
        var nodes = own.Redis.Topology.Servers.Concat(own.Redis.Topology.Sentinels).ToList();
        await Task.WhenAll(MissingAsync("no-role", onSentinels: false, "-@dangerous", "ROLE"),
            MissingAsync("no-sentinel", onSentinels: true, "-sentinel", "SENTINEL"));
        await Task.WhenAll(nodes.Select(n => SendAsync(own.Redis.Topology.ConnectionStringOf(n), ["ACL", "LOG", "RESET"])));

        await Task.WhenAll(own.Redis.Topology.Servers.Select(node => SetUserAsync(own.Redis.Topology.ConnectionStringOf(node), "records")));
        var page = await File.ReadAllLinesAsync(Path.Combine(Repository.Root, "docs", "guides", "security.md"));
        foreach (var (node, line) in own.Redis.Topology.Sentinels.SelectMany(
            _ => page.Where(line => line.StartsWith("ACL SETUSER NAME ", StringComparison.Ordinal)), (node, line) => (node, line)))
        {
            await SendAsync(own.Redis.Topology.ConnectionStringOf(node), line.Replace("NAME", "records").Replace("PASSWORD", "secret").Split(' '));
        }
        await using var client = await ConnectAsync(own, "records");
        await using var writer = client.CreateWriter(
            new() { AcknowledgeTimeout = Eventually.DefaultBound, RetryTimeout = LocalServers.LocalRedis.DefaultBound });
        var commands = client.CreateCommands(writer);
        await CountAsync();
        var before = await own.Redis.CurrentPrimaryAsync();
        own.Redis[before].Kill();
        await own.Redis.WaitForPrimaryOtherThanAsync(before);
        Assert.Equal(2, (int)await CountAsync());
        foreach (var node in nodes.Where(n => n != before))
        {
            await NothingWasRefusedAsync(own.Redis.Topology.ConnectionStringOf(node));
        }

        Task<RedisResult> CountAsync() => commands.EvaluateAsync(s_count, ["account:{default}:count"], [], new() { Durability = Durability.Replica });

        // Checks that the exception contains the name of the rejected command.
        async Task MissingAsync(string user, bool onSentinels, string rule, string command)
        {
            foreach (var node in nodes)
            {
                string[] missing = (node.Role == RedisRole.Sentinel) == onSentinels ? [rule] : [];
                await SendAsync(own.Redis.Topology.ConnectionStringOf(node),
                    ["ACL", "SETUSER", user, "on", ">secret", "~*", "&*", "+@all", .. missing]);
            }
            await using var client = await ConnectAsync(own, user);
            var thrown = await Assert.ThrowsAsync<RedisUnavailableException>(
                () => client.Deployment.EvaluateAsync(s_count, ["account:{default}:count"], []));
            Assert.Contains("NOPERM", thrown.Message, StringComparison.Ordinal);
            Assert.Contains(command, thrown.Message, StringComparison.Ordinal);
        }
    }

    [Fact]
    public async Task User_without_pub_sub_permission_can_acquire_a_free_lease_but_cannot_wait()
    {
        await using var own = await StartAsync("leases");
        await SetUserAsync(own.ConnectionString, "leases", without: "&*lease-wake:*");
        await using var client = await ConnectAsync(own, "leases");
        await using var held = await client.Leases.AcquireAsync("job:1", s_long);

        var thrown = await Assert.ThrowsAsync<RedisServerException>(() => client.Leases.TryAcquireAsync("job:1", s_long));

        Assert.Equal(RedisErrorKind.NoPermission, thrown.Kind);
        Assert.Contains("&lease-wake:*", thrown.Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("zadd", "ZADD")]
    [InlineData("evalsha", "evalsha")]
    public async Task Error_names_the_command_that_a_script_is_not_permitted_to_run(string command, string named)
    {
        await using var own = await StartAsync("leases");
        await using var client = await ConnectAsync(own, "leases");
        await using var held = await client.Leases.AcquireAsync("job:1", s_long);
        await SetUserAsync(own.ConnectionString, "leases", without: $"+{command}");

        var thrown = await Assert.ThrowsAsync<RedisServerException>(() => client.Leases.TryAcquireAsync("job:1", s_long));

        Assert.Equal(RedisErrorKind.NoPermission, thrown.Kind);
        Assert.Contains("script 'lease'", thrown.Message, StringComparison.Ordinal);
        Assert.Contains(named, thrown.Message, StringComparison.Ordinal);
    }

    /// <summary>Acquires, renews, waits for, hands off and releases a lease.</summary>
    private static async Task UseAsync(ILeaseProvider first, ILeaseProvider second, string resource)
    {
        var renewed = await first.AcquireAsync(resource, new LeaseOptions { Ttl = TimeSpan.FromSeconds(9) });
        var waiting = second.AcquireAsync(resource, s_long);
        var last = first.AcquireAsync(resource, s_long);
        var remaining = renewed.Remaining;
        await Eventually.TrueAsync(() => remaining < (remaining = renewed.Remaining), "the lease is renewed");
        await renewed.DisposeAsync();
        await Task.WhenAll(Array.ConvertAll([waiting, last], async l => await (await l).DisposeAsync())).WaitAsync(Eventually.DefaultBound);
        // This waiter times out, which removes it from the queue.
        await using var held = await first.AcquireAsync(resource, s_long);
        Assert.Null(await second.TryAcquireAsync(resource, s_long with { WaitTimeout = TimeSpan.FromMilliseconds(200) }));
    }

    private static Task<OwnServers> StartAsync(params string[] users)
        => StartAsync(new RedisTopologyOptions { Replicas = 0, Sentinels = 0 }, users);

    private static async Task<OwnServers> StartAsync(RedisTopologyOptions options, params string[] users)
    {
        var own = await OwnServers.StartAsync(options);
        foreach (var user in users)
        {
            await SetUserAsync(own.Redis.Topology.ConnectionStringOf(own.Redis.Topology.Primary), user);
        }
        return own;
    }

    private static Task SetUserAsync(string node, string user, string? without = null)
    {
        var rules = without is null ? s_users[user].ToString() : s_users[user].ToString().Replace($" {without}", "");
        // Redis joins the words of a selector, as it does in an ACL file.
        return SendAsync(node, ["ACL", "SETUSER", user, "clearselectors", "on", ">secret", .. rules.Split(' ')]);
    }

    private static Task<TestHost> HostAsync(OwnServers own, string user, Action<RedisCoordinationBuilder>? configure = null)
        => TestHost.StartAsync($"{own.ConnectionString},user={user},password=secret", configure);

    private static async Task RefusedAsync(Func<Task> call)
    {
        var thrown = await Assert.ThrowsAnyAsync<RedisException>(call);
        Assert.True(thrown is RedisServerException or TransactionRejectedException { IsTransient: false }, thrown.ToString());
        Assert.Contains("NOPERM", thrown.Message, StringComparison.Ordinal);
    }

    // Uses the Sentinel command map for all nodes. This works because the only command that is sent is ACL, which command maps do not
    // restrict.
    private static Task<ConnectionMultiplexer> AdminAsync(string node)
        => ConnectionMultiplexer.ConnectAsync($"{node},allowAdmin=true", o => o.CommandMap = CommandMap.Sentinel);

    private static async Task SendAsync(string node, string[] words)
    {
        await using var admin = await AdminAsync(node);
        await admin.GetServers()[0].ExecuteAsync(words[0], [.. words[1..]]);
    }

    private static Task<TestClient> ConnectAsync(OwnServers own, string user)
        => TestClient.ConnectAsync($"{own.ConnectionString},user={user},password=secret");

    private static Task NothingWasRefusedAsync(OwnServers own)
        => NothingWasRefusedAsync(own.Redis.Topology.ConnectionStringOf(own.Redis.Topology.Primary));

    private static async Task NothingWasRefusedAsync(string node)
    {
        await using var admin = await AdminAsync(node);
        var log = await admin.GetServers()[0].ExecuteAsync("ACL", "LOG", "100");
        var refused = Enumerable.Range(0, log.Length).Select(i => log[i].ToDictionary())
            .Select(e => $"{e["reason"]} {e["object"]}").Where(e => !s_dispensable.Contains(e.Split(' ')[1])).ToList();
        Assert.Empty(refused);
    }

    /// <summary>Fails for the numbers 3 and 4.</summary>
    private sealed class Counter : IEventHandler<Numbered>, IGiveUpHandler<Numbered>
    {
        public Task HandleAsync(Numbered message, EventContext context, CancellationToken cancellationToken) => message.Number switch
        {
            3 or 4 => throw new FormatException(),
            _ => context.CommitAsync(tx => tx.CreditAsync("a"), cancellationToken),
        };

        public Task HandleGiveUpAsync(Numbered message, EventContext context, string reason, CancellationToken cancellationToken)
            => context.CommitAsync(tx => tx.CreditAsync("refunds"), cancellationToken);
    }

    private sealed class Report : IRecurringJob
    {
        public Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken)
            => context.CommitAsync(_ => { }, cancellationToken);
    }

    private sealed class Import : BackgroundService
    {
        protected override Task ExecuteAsync(CancellationToken stoppingToken) => Task.Delay(Timeout.Infinite, stoppingToken);
    }
}
