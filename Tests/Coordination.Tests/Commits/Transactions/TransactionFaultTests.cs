using System.Diagnostics;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using Microsoft.Extensions.DependencyInjection;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Commits.Transactions;

public sealed class TransactionFaultTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private static readonly OrderedIndex<Account> s_all = new("all");
    private static readonly UniqueIndex<Account, bool> s_positive = new("positive", account => account.Balance > 0);

    private readonly string _name = $"t{Guid.NewGuid():N}";

    [Fact]
    public async Task Commit_takes_effect_once_after_a_lost_reply_even_if_another_writer_intervenes()
    {
        using var proxy = new FaultyProxy(redis.ConnectionString);
        await using var host = await StartAsync(proxy.ConnectionString);
        await using var other = await StartAsync(redis.ConnectionString);
        await host.Store.TransactAsync(tx => CreditAsync(tx, "loaded"));
        var lost = proxy.LoseReplyTo("schema_version", () => other.Store.TransactAsync(tx => tx.CreditAsync("a", 10)));

        Assert.Equal(1, await host.Store.TransactAsync(tx => CreditAsync(tx, "a")));

        await lost;
        Assert.Equal(11, await other.Store.BalanceAsync("a"));
        Assert.Equal(2, await other.Database.StreamLengthAsync($"events:{_name}:{{default}}"));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Outcome_is_unknown_if_no_replica_acknowledges_the_refusal_of_a_retry(bool isUnderLease)
    {
        await using var first = await OwnServers.StartAsync(new() { Replicas = 1, Sentinels = 0 });
        await using var second = await OwnServers.StartAsync();
        using var proxy = new FaultyProxy(first.ConnectionString);
        await using var host = await TestHost.StartAsync(proxy.ConnectionString, app => app.Named(_name)
            .Services.Configure<DurableWriterOptions>(options => options.AcknowledgeTimeout = TimeSpan.FromSeconds(2)));
        await using var observer = await StartAsync(first.ConnectionString);
        await observer.Store.TransactAsync(tx => CreditAsync(tx, "a"));
        await using var lease = await host.Leases.AcquireAsync(_name, new LeaseOptions { Ttl = TimeSpan.FromMinutes(5) });
        var options = new RedisTransactionOptions { Durability = Durability.Replica, Leases = isUnderLease ? [lease] : [] };

        // The retry reaches a server that has neither the record nor the lease. A second failover could return to the
        // replica that has the first attempt.
        _ = proxy.LoseReplyTo("schema_version", () =>
        {
            proxy.Redirect(second.ConnectionString);
            return Task.CompletedTask;
        });
        var thrown = await Assert.ThrowsAsync<RedisOutcomeUnknownException>(
            () => host.Store.TransactAsync(tx => CreditAsync(tx, "a"), options));

        Assert.IsType<NotDurableException>(thrown.InnerException);
        Assert.Equal(2, await observer.Store.BalanceAsync("a"));
    }

    [Fact]
    public async Task Function_runs_again_if_a_replica_acknowledges_the_refusal_of_a_retry()
    {
        await using var own = await OwnServers.StartAsync(new() { Replicas = 1, Sentinels = 0 });
        using var proxy = new FaultyProxy(own.ConnectionString);
        await using var host = await StartAsync(proxy.ConnectionString);
        await using var other = await StartAsync(own.ConnectionString);
        var options = new RedisTransactionOptions { Durability = Durability.Replica, Timeout = Eventually.DefaultBound };
        await host.Store.TransactAsync(tx => CreditAsync(tx, "a"), options);
        var network = new TaskCompletionSource();
        var sent = proxy.Delay("schema_version", network.Task);
        var call = host.Store.TransactAsync(tx => CreditAsync(tx, "a"), options);
        await sent.WaitAsync(Eventually.DefaultBound);
        await other.Store.TransactAsync(tx => tx.CreditAsync("a", 10));

        proxy.DisconnectClients();

        Assert.Equal(12, await call);
        network.SetResult();
    }

    [Fact]
    public async Task Commit_attempt_delayed_by_the_network_has_no_effect_after_its_retry()
    {
        using var proxy = new FaultyProxy(redis.ConnectionString);
        await using var host = await StartAsync(proxy.ConnectionString);
        await using var other = await StartAsync(redis.ConnectionString);
        await host.Events.PublishAsync(new Credited("loaded"));
        var network = new TaskCompletionSource();
        var sent = proxy.Delay("schema_version", network.Task);
        var publishing = host.Events.PublishAsync(new Credited("a"));
        await sent;
        proxy.DisconnectClients();
        await publishing;
        await host.Events.PublishAsync(new Credited("later"));
        var scripts = await ScriptsAsync();

        network.SetResult();

        await Eventually.TrueAsync(async () => await ScriptsAsync() != scripts, "the delayed attempt arrives");
        Assert.Equal(3, await other.Database.StreamLengthAsync($"events:{_name}:{{default}}"));

        async Task<string> ScriptsAsync() => ((string)(await other.Database.ExecuteAsync("INFO", "commandstats"))!)
            .Split('\n').First(line => line.StartsWith("cmdstat_evalsha:", StringComparison.Ordinal));
    }

    [Fact]
    public async Task Commit_that_fails_with_a_conflict_leaves_no_keys_in_Redis()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var commit = new Commit { Reads = { [_name] = "another version" } };
        var encoded = new CommitEncoder(_name, [new CommitCall(commit, leases: [])], channelPrefix: null);

        var failed = await client.Deployment.EvaluateAsync(
            RedisScript.Load<RedisStorage>("commit"), encoded.Keys, [0, 60_000, .. encoded.Arguments]);

        Assert.Equal("1", (string?)failed);
        Assert.False(await client.Database.KeyExistsAsync(_name));
    }

    [Fact]
    public async Task Default_durability_waits_for_a_replica_also_after_a_read()
    {
        await using var own = await OwnServers.StartAsync(new() { Replicas = 1, Sentinels = 0 });
        await using var host = await TestHost.StartAsync(own.ConnectionString,
            app => app.Services.Configure<DurableWriterOptions>(options => options.AcknowledgeTimeout = TimeSpan.FromMilliseconds(200)));
        own.Redis[own.Redis.Topology.Replicas[0]].Freeze();

        await Assert.ThrowsAsync<NotDurableException>(() => host.Store.TransactAsync(tx => tx.CreditAsync("a")));
        await Assert.ThrowsAsync<NotDurableException>(() => host.Store.TransactAsync(tx => tx.BalanceAsync("a")));

        Assert.Equal(2, await host.Store.TransactAsync(tx => tx.CreditAsync("a"), new RedisTransactionOptions { Durability = Durability.Memory }));
    }

    [Fact]
    public async Task Server_that_is_out_of_memory_rejects_commits_but_allows_reads_and_deletions()
    {
        await using var own = await OwnServers.StartAsync(new() { Replicas = 1, Sentinels = 0 });
        await using var host = await StartAsync(own.ConnectionString);
        await host.Store.TransactAsync(tx => CreditAsync(tx, "a"));
        await host.Database.ExecuteAsync("CONFIG", "SET", "maxmemory", 1);

        var thrown = await Assert.ThrowsAsync<TransactionRejectedException>(() => host.Store.TransactAsync(tx => CreditAsync(tx, "a")));

        Assert.Equal(RedisErrorKind.OutOfMemory, Assert.IsType<RedisServerException>(thrown.InnerException).Kind);
        Assert.True(thrown.IsTransient);
        Assert.Equal(1, await host.Store.TransactAsync(tx => tx.BalanceAsync("a")));
        await host.Store.WriteAsync(tx => tx.Delete<Account>("a"));
        Assert.Null(await host.Store.GetAsync<Account>("a"));
    }

    [Fact]
    public async Task Commit_writes_nothing_if_one_of_its_changes_lacks_permission()
    {
        await using var admin = await StartAsync(redis.ConnectionString);
        await admin.Database.ExecuteAsync("ACL", "SETUSER", _name, "on", ">secret", "~*", "&*", "+@all", "-xadd");
        await using var host = await StartAsync($"{redis.ConnectionString},user={_name},password=secret");

        var thrown = await Assert.ThrowsAsync<TransactionRejectedException>(() => host.Store.TransactAsync(tx => CreditAsync(tx, "a")));

        Assert.Contains($"XADD on events:{_name}", thrown.Message, StringComparison.Ordinal);
        Assert.Null(await admin.Store.GetAsync<Account>("a"));
    }

    [Fact]
    public async Task Caller_that_waits_for_a_record_appears_as_a_waiter_of_its_lock()
    {
        await using var host = await StartAsync(redis.ConnectionString);
        using var telemetry = new Telemetry();
        var held = await host.Leases.AcquireAsync(RecordType.LockOf($"{_name}:{{default}}:a"));
        var first = host.Store.TransactAsync(tx => CreditAsync(tx, "a"));
        await Eventually.TrueAsync(() => host.Database.KeyExistsAsync(LeaseKeys.Of(held.Resource).Queue), "the first call waits");
        telemetry.Measurements.Clear();
        using var root = new Activity("request").SetIdFormat(ActivityIdFormat.W3C).Start();

        var second = host.Store.WriteAsync(tx => tx.Set("a", new Account(5)));

        await Eventually.TrueAsync(() => telemetry.Values.Contains(("redis.lock.contentions", 1)), "the second call waits");
        await held.DisposeAsync();
        await Task.WhenAll(first, second);
        Assert.Contains($"lease acquire lock:{_name}", telemetry.OperationsOf(root).Select(span => span.DisplayName));
        Assert.Same(root, Activity.Current);
    }

    [Fact]
    public async Task Outcome_is_unknown_if_Redis_stays_unavailable_after_a_lost_reply()
    {
        using var proxy = new FaultyProxy(redis.ConnectionString);
        await using var host = await StartAsync(proxy.ConnectionString);
        await using var other = await StartAsync(redis.ConnectionString);
        await host.Store.TransactAsync(tx => CreditAsync(tx, "loaded"));
        host.Get<RedisDeployment>().Primaries[0].RetryTimeout = TimeSpan.FromMilliseconds(300);
        _ = proxy.LoseReplyTo("schema_version", () => Task.Run(proxy.Dispose));

        await Assert.ThrowsAsync<RedisOutcomeUnknownException>(() => host.Store.TransactAsync(tx => CreditAsync(tx, "a")));

        Assert.Equal(1, await other.Store.BalanceAsync("a"));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Cancelled_transaction_never_commits_under_the_next_holders_lock(bool hasWaited)
    {
        using var proxy = new FaultyProxy(redis.ConnectionString);
        await using var host = await StartAsync(proxy.ConnectionString);
        await using var other = await StartAsync(redis.ConnectionString);
        await host.Store.TransactAsync(tx => CreditAsync(tx, "loaded"));
        var (network, name) = (new TaskCompletionSource(), $"lock:{_name}");
        var sent = proxy.Delay(hasWaited ? "holds" : "schema_version", network.Task);
        using var cancellation = new CancellationTokenSource();
        var earlier = hasWaited ? await other.Leases.AcquireAsync(name) : null;
        var call = host.Store.TransactAsync(tx => CreditAsync(tx, "a"), new RedisTransactionOptions { Locks = [name] }, cancellation.Token);
        if (earlier is not null)
        {
            await Eventually.TrueAsync(() => other.Database.KeyExistsAsync(LeaseKeys.Of(name).Queue), "the transaction waits");
            await earlier.DisposeAsync();
        }
        await sent.WaitAsync(Eventually.DefaultBound);
        await cancellation.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => call);
        // Stands for the expiry of the lock.
        await other.Database.KeyDeleteAsync([LeaseKeys.Of(name).Lease, LeaseKeys.Of(name).Queue]);
        await using var next = await other.Leases.AcquireAsync(name);

        network.SetResult();

        // This read follows the commit on the same connection.
        Assert.Null(await host.Store.GetAsync<Account>("a"));
    }

    [Theory]
    [InlineData("CONFIG SET maxmemory 1")]
    [InlineData("ACL SETUSER default -set")]
    public async Task Applied_commit_is_not_reported_as_rejected_if_Redis_refuses_its_retry(string command)
    {
        await using var own = await OwnServers.StartAsync();
        using var proxy = new FaultyProxy(own.ConnectionString);
        await using var host = await StartAsync(proxy.ConnectionString);
        await host.Store.TransactAsync(tx => CreditAsync(tx, "a"));
        _ = proxy.LoseReplyTo("schema_version", () => own.Server.ExecuteAsync(default, [.. command.Split(' ')]));

        await Assert.ThrowsAsync<RedisOutcomeUnknownException>(() => host.Store.TransactAsync(tx => CreditAsync(tx, "a")));

        Assert.Equal(2, await host.Store.BalanceAsync("a"));
    }

    [Fact]
    public async Task Refused_append_fails_the_transaction_even_if_the_function_catches_its_exception()
    {
        await using var host = await TestHost.StartAsync(redis.ConnectionString, WithHistory);

        await Assert.ThrowsAsync<ArgumentException>(() => host.Store.TransactAsync(
            tx => Record.ExceptionAsync(() => tx.AppendAsync<Account>(new string('x', 10_000), new Credited("a"))).AsTask()));

        Assert.Equal(0, await host.Database.StreamLengthAsync($"events:{_name}:{{default}}"));
    }

    [Fact]
    public async Task Transaction_commits_nothing_if_an_append_fails_while_its_function_does_something_else()
    {
        using var proxy = new FaultyProxy(redis.ConnectionString);
        await using var host = await TestHost.StartAsync(proxy.ConnectionString, WithHistory);
        await host.Events.PublishAsync(new Credited("loaded"));
        var network = new TaskCompletionSource();
        proxy.HoldReplies(network.Task);

        var call = host.Store.TransactAsync(async tx =>
        {
            Task append = tx.AppendAsync<Account>("a", new Credited("a"), expectedVersion: 5);
            network.SetResult();
            await append.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
            tx.Publish(new Credited("b"));
        });

        await Assert.ThrowsAsync<VersionConflictException>(() => call);
        Assert.Equal(1, await host.Database.StreamLengthAsync($"events:{_name}:{{default}}"));
    }

    [Fact]
    public async Task Transaction_commits_nothing_if_its_function_returns_during_an_append()
    {
        using var proxy = new FaultyProxy(redis.ConnectionString);
        await using var host = await TestHost.StartAsync(proxy.ConnectionString, WithHistory);
        await host.Events.PublishAsync(new Credited("loaded"));
        var network = new TaskCompletionSource();
        proxy.HoldReplies(network.Task);

        var call = host.Store.WriteAsync(tx =>
        {
            _ = tx.AppendAsync<Account>("a", new Credited("a"));
            tx.Publish(new Credited("b"));
        });
        network.SetResult();

        await Assert.ThrowsAsync<InvalidOperationException>(() => call);
        Assert.Equal(1, await host.Database.StreamLengthAsync($"events:{_name}:{{default}}"));
    }

    [Fact]
    public async Task Duplicate_value_is_reported_although_the_record_that_has_it_keeps_changing()
    {
        await using var busy = await TestHost.StartAsync(redis.ConnectionString, app => Declare(app));
        await using var slow = await TestHost.StartAsync(
            redis.ConnectionString, app => Declare(app).Services.InterceptCommits(OvertakeAsync));
        await busy.Store.TransactAsync(tx => tx.CreditAsync("hot"));

        await Assert.ThrowsAsync<DuplicateValueException>(() => slow.Store.TransactAsync(tx => tx.CreditAsync("new")));

        RedisCoordinationBuilder Declare(RedisCoordinationBuilder app)
            => app.Named(_name).Record<Account>(record => record.Index(s_positive));

        async Task<CommitOutcome> OvertakeAsync(Commit commit, IStorage storage)
        {
            if (commit.Leases.Count == 0)
            {
                await busy.Store.TransactAsync(tx => tx.CreditAsync("hot"));
            }

            return await storage.CommitAsync(commit);
        }
    }

    [Fact]
    public async Task Each_concurrent_read_fails_if_the_key_has_another_Redis_type()
    {
        await using var host = await StartAsync(redis.ConnectionString);
        await host.Database.HashSetAsync($"{_name}:{{default}}:a", "name", "value");

        var reads = Enumerable.Range(0, 20).Select(_ => host.Store.GetAsync<Account>("a")).ToList();

        await Assert.AllAsync(reads, read => Assert.ThrowsAsync<RedisServerException>(() => read));
    }

    [Fact]
    public async Task New_index_needs_a_migration_for_records_written_after_Redis_lost_its_data()
    {
        using var proxy = new FaultyProxy(redis.ConnectionString);
        await using var empty = await OwnServers.StartAsync();
        await using var old = await StartAsync(proxy.ConnectionString);
        await old.Store.TransactAsync(tx => tx.CreditAsync("a"));
        proxy.Redirect(empty.ConnectionString);
        proxy.DisconnectClients();

        await old.Store.TransactAsync(tx => tx.CreditAsync("a"));
        await old.Get<InstanceReporter>().ReportAsync(default);

        await using var current = await TestHost.StartAsync(
            empty.ConnectionString, app => app.Named(_name).Record<Account>(record => record.Index(s_all)));

        await Assert.ThrowsAsync<InvalidOperationException>(() => current.Store.Query(s_all).ToPageAsync());
    }

    [Fact]
    public async Task Task_that_outlives_the_function_cannot_add_to_its_commit()
    {
        using var proxy = new FaultyProxy(redis.ConnectionString);
        await using var host = await StartAsync(proxy.ConnectionString);
        var network = new TaskCompletionSource();
        var libraryIsReading = proxy.Delay(":payer", network.Task);
        Exception? refusal = null;

        await host.Store.WriteAsync(tx =>
        {
            tx.Set("payer", new Account(-1));
            _ = PublishLateAsync(tx);
        });

        Assert.IsType<InvalidOperationException>(refusal);
        Assert.Equal(0, await host.Database.StreamLengthAsync($"events:{_name}:{{default}}"));

        async Task PublishLateAsync(IRedisTransaction tx)
        {
            await libraryIsReading;
            refusal = Record.Exception(() => tx.Publish(new Credited("payee")));
            network.TrySetResult();
        }
    }

    [Fact]
    public async Task Transaction_that_waits_for_its_first_lock_does_not_block_its_second_lock()
    {
        await using var host = await StartAsync(redis.ConnectionString);
        await using var first = await host.Leases.AcquireAsync($"lock:{_name}:a");
        await using var second = await host.Leases.AcquireAsync($"lock:{_name}:b");
        var earlier = host.Store.WriteAsync(_ => { }, new() { Locks = [second.Resource] });
        await UntilQueuedAsync(host, second);

        // This transaction reads nothing, so it is already queued when WriteAsync returns.
        var needsBoth = host.Store.WriteAsync(_ => { }, new() { Locks = [first.Resource, second.Resource] });
        await second.DisposeAsync();
        await earlier;
        await host.Store.TransactAsync(tx => tx.CreditAsync("a"), new() { Leases = [first], Locks = [second.Resource] });

        Assert.False(needsBoth.IsCompleted);
        await first.DisposeAsync();
        await needsBoth;
    }

    [Fact]
    public async Task Stalled_transaction_does_not_keep_the_other_locks_of_its_predecessor()
    {
        await using var host = await StartAsync(redis.ConnectionString);
        await using var held = await host.Leases.AcquireAsync($"lock:{_name}:a");
        var otherLock = $"lock:{_name}:b";
        var predecessor = host.Store.WriteAsync(_ => { }, new() { Locks = [held.Resource, otherLock] });
        await UntilQueuedAsync(host, held);
        var stall = new TaskCompletionSource();
        var stalled = host.Store.TransactAsync(
            tx => ((Transaction)tx).Commit.IsFirstRun ? Task.CompletedTask : stall.Task, new() { Locks = [held.Resource] });

        await held.DisposeAsync();
        await predecessor;

        await using var lease = await host.Leases.TryAcquireAsync(otherLock);
        stall.SetResult();
        await stalled;
        Assert.NotNull(lease);
    }

    private static Task UntilQueuedAsync(TestHost host, ILease held)
        => Eventually.TrueAsync(() => host.Database.KeyExistsAsync(LeaseKeys.Of(held.Resource).Queue), "a caller waits");

    private static async Task<long> CreditAsync(IRedisTransaction tx, string id)
    {
        var balance = await tx.CreditAsync(id);
        tx.Publish(new Credited(id));
        return balance;
    }

    private void WithHistory(RedisCoordinationBuilder app)
        => app.Named(_name).Record<Account>(record => record.StartsWith<Credited>(credited => new(credited.Amount)));

    private Task<TestHost> StartAsync(string connectionString) => TestHost.StartAsync(connectionString, app => app.Named(_name));
}
