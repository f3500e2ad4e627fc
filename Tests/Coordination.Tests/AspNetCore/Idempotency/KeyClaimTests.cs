using AspireRedis.Harness;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Coordination.Tests.AspNetCore.Idempotency;

/// <summary>Tests the claim on an idempotency key, and requests that overlap because a failover has lost it.</summary>
public sealed class KeyClaimTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private readonly string _key = $"o{Guid.NewGuid():N}";
    private readonly TestSignal _started = new("Started");
    private readonly TaskCompletionSource _mayCommit = new();
    private readonly FakeTimeProvider _clock = new();
    private int _runs;

    [Theory]
    [Trait("Speed", "Fast")]
    [InlineData(200)]
    [InlineData(400)]
    [InlineData(409)]
    [InlineData(429)]
    [InlineData(0)]
    public async Task Overlapping_duplicates_all_get_the_same_committed_response(int statusIfTaken)
    {
        await using var app = await StartAsync(async (IIdempotentRequest request) =>
        {
            await WaitForOthersAsync();
            return await request.CommitAsync(async tx =>
            {
                if (statusIfTaken == 200 || await tx.BalanceAsync("a") == 0)
                {
                    await tx.CreditAsync("a");
                    return Results.Text(request.Id);
                }
                return statusIfTaken == 0 ? throw new IOException() : Results.StatusCode(statusIfTaken);
            });
        });

        var replies = await OverlapAsync(app, "/", "/", "/", "/", "/");

        Assert.Matches("^200 [0-9a-f]{32}$", Assert.Single(replies.Distinct()));
        Assert.Equal((replies[0], 5, 1), (await app.PostAsync("/", _key), _runs, await app.Store.BalanceAsync("a")));
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Request_has_the_same_id_on_another_instance_after_its_claim_is_lost()
    {
        await using var first = await StartAsync(Fail);
        await using var second = await StartAsync(Fail);
        var reply = await first.PostAsync("/", _key);

        await LoseClaimsAsync(first);
        Assert.Equal(reply, await second.PostAsync("/", _key));

        await LoseClaimsAsync(first);
        Assert.NotEqual(reply, await second.PostAsync("/?other=content", _key));
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Instances_agree_on_the_ids_again_after_Redis_has_lost_the_secret()
    {
        await using var first = await StartAsync(Fail);
        await using var second = await StartAsync(Fail);
        var before = await first.PostAsync("/", _key);
        await first.LoseKeysAsync($"idempotency:{_key}:*");

        var after = await second.PostAsync("/", _key);
        Assert.NotEqual(before, after);
        Assert.Equal(after, await first.PostAsync("/", _key));

        _clock.Advance(TimeSpan.FromSeconds(61));
        await Eventually.TrueAsync(async () =>
        {
            await LoseClaimsAsync(first);
            return await first.PostAsync("/", _key) == after;
        }, "the first instance has read the new secret");
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Claim_is_renewed_while_the_endpoint_runs()
    {
        await using var app = await StartAsync(WaitForOthersAsync);
        var database = app.Services.GetRequiredService<RedisDeployment>().Connection.GetDatabase();
        var reply = app.PostAsync("/", _key);
        await _started.WaitAsync(1);
        var claim = await database.Multiplexer.GetServers()[0].KeysAsync(pattern: $"idempotency:{_key}:*:claim").SingleAsync();
        Assert.True(await database.KeyPersistAsync(claim));

        _clock.Advance(TimeSpan.FromSeconds(2));

        await Eventually.TrueAsync(async () => await database.KeyTimeToLiveAsync(claim) is not null, "the claim has a new expiry");
        _mayCommit.SetResult();
        Assert.Equal("200 ", await reply);
    }

    [Theory]
    [InlineData(400)]
    [InlineData(403)]
    [InlineData(409)]
    [Trait("Speed", "Fast")]
    public async Task Request_whose_claim_is_lost_commits_nothing_after_a_duplicate_was_refused(int status)
    {
        await using var app = await StartAsync(async Task<IResult> (IIdempotentRequest request) =>
        {
            if (_runs > 0)
            {
                return Results.StatusCode(status);
            }
            await WaitForOthersAsync();
            return await request.CommitAsync(tx => tx.CreditAsync("a"));
        });
        var original = app.PostAsync("/", _key);
        await _started.WaitAsync(1);
        await LoseClaimsAsync(app);

        Assert.Equal($"{status} ", await app.PostAsync("/", _key));
        _mayCommit.SetResult();

        Assert.Equal((status == 409 ? "409" : "503", 0), ((await original)[..3], await app.Store.BalanceAsync("a")));
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Request_whose_key_is_lost_or_has_expired_commits_only_when_it_is_repeated()
    {
        await using var app = await StartAsync(async (IIdempotentRequest request) =>
        {
            await WaitForOthersAsync();
            return await request.CommitAsync(tx => tx.CreditAsync("a"));
        });
        var original = app.PostAsync("/", _key);
        await _started.WaitAsync(1);

        await LoseClaimsAsync(app);
        _mayCommit.SetResult();

        Assert.Equal(("503", 0), ((await original)[..3], await app.Store.BalanceAsync("a")));
        Assert.Equal("200 1", await app.PostAsync("/", _key));
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Concurrent_request_with_the_same_idempotency_key_and_another_body_gets_422()
    {
        await using var app = await StartAsync(async (string id, IIdempotentRequest request) =>
        {
            await WaitForOthersAsync();
            return await request.CommitAsync(tx => tx.CreditAsync(id));
        });

        var replies = await OverlapAsync(app, "/?id=a", "/?id=b");

        Assert.Equal(["200", "422"], replies.Select(reply => reply[..3]).Order());
        Assert.Equal("422", (await app.PostAsync("/?id=c", _key))[..3]);
        Assert.Equal(1, await app.Store.BalanceAsync("a") + await app.Store.BalanceAsync("b"));
    }

    [Theory]
    [Trait("Speed", "Fast")]
    [InlineData(400, false, 2)]
    [InlineData(503, false, 2)]
    [InlineData(409, false, 1)]
    [InlineData(409, true, 1)]
    public async Task Status_code_decides_whether_a_response_without_writes_is_stored(
        int status, bool isBrief, int runs)
    {
        await using var app = await StartAsync(
            (IIdempotentRequest request) => request.CommitAsync(_ => Task.FromResult(Results.Text($"{++_runs}", statusCode: status))),
            key => key.ErrorRetentionPeriod = isBrief ? TimeSpan.FromHours(1) : null);

        Assert.Equal($"{status} 1", await app.PostAsync("/", _key));
        Assert.Equal($"{status} {runs}", await app.PostAsync("/", _key));
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Commit_outside_the_partition_of_the_idempotency_key_throws_a_helpful_error()
    {
        await using var app = await StartAsync(
            (IIdempotentRequest request) => request.CommitAsync(tx => tx.CreditAsync("a")), accounts: new Partitions("accounts", 4));

        Assert.Matches("^500 .*IdempotencyOptions.Partitions", await app.PostAsync("/", _key));
        Assert.Equal(0, await app.Store.BalanceAsync("a"));
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Record_keyed_by_the_request_id_shares_the_partition_of_the_idempotency_key()
    {
        var partitions = new Partitions("accounts", 4);
        await using var app = await StartAsync(
            (IIdempotentRequest request) => request.CommitAsync(async tx => $"{await tx.CreditAsync(request.Id)} {request.Id}"),
            key => key.Partitions = partitions, partitions);

        var replies = await Task.WhenAll(Enumerable.Range(0, 20).Select(n => app.PostAsync("/", _key + n)));

        Assert.All(replies, reply => Assert.StartsWith("200 1 ", reply, StringComparison.Ordinal));
        Assert.NotEqual(1, replies.Select(reply => partitions.NumberOf(reply[6..])).Distinct().Count());
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Request_commits_once_in_the_partition_that_its_content_selects()
    {
        var partitions = new Partitions("accounts", 1024);
        await using var app = await StartAsync(
            (string id, IIdempotentRequest request) => request.CommitAsync(tx => tx.CreditAsync(id)), Configure, partitions);

        string[] urls = ["/?id=a", "/?id=b", "/?id=a", "/?id=b"];
        var replies = await Task.WhenAll(urls.Select(url => app.PostAsync(url, _key)));

        Assert.All(replies, reply => Assert.Equal("200 1", reply));

        void Configure(IdempotencyOptions key)
        {
            key.Partitions = partitions;
            key.PartitionKey = http => new(http.Request.Query["id"].ToString());
        }
    }

    [Fact]
    public async Task README_endpoint_takes_three_round_trips_and_one_WAIT()
    {
        await using var own = await OwnServers.StartAsync(new() { Replicas = 1, Sentinels = 0 });
        using var proxy = new FaultyProxy(own.ConnectionString);
        var reads = new TaskCompletionSource();
        var commit = new TaskCompletionSource();
        await using var app = await StartAsync(proxy.ConnectionString, Eventually.DefaultBound, (string id, IIdempotentRequest request) =>
        {
            // While the proxy holds the replies, all commands that arrive belong to one round trip.
            proxy.HoldReplies(id == "counted" ? reads.Task : Task.CompletedTask);
            return request.CommitAsync(async tx =>
            {
                if (await tx.GetAsync<Account>(id) is not null)
                {
                    return Results.Conflict();
                }
                tx.Set(id, new Account(0));
                tx.Publish(new Credited(id));
                tx.Schedule(new Audited(id), TimeSpan.FromSeconds(10), key: id);
                proxy.HoldReplies(id == "counted" ? commit.Task : Task.CompletedTask);
                return Results.Ok();
            });
        });
        await Eventually.TrueAsync(async () => await app.PostAsync("/?id=first", "1") == "200 ", "the scripts and connections are ready");
        var commands = proxy.RecordCommands();

        var reply = app.PostAsync("/?id=counted", "2");

        await UntilSentAsync("commit, read");
        reads.SetResult();
        await UntilSentAsync("commit, read, commit, WAIT");
        commit.SetResult();
        Assert.Equal("200 ", await reply);
        Assert.Equal("commit, read, commit, WAIT", Sent());

        string Sent() => string.Join(", ", commands.SelectMany(Describe));

        Task UntilSentAsync(string expected) => Eventually.HoldsAsync(() => Task.Run(() => Assert.Equal(expected, Sent())), "all is sent");
    }

    [Fact]
    public async Task Duplicate_request_is_answered_only_after_the_stored_response_is_durable()
    {
        await using var own = await OwnServers.StartAsync(new() { Replicas = 1, Sentinels = 0 });
        var replica = own.Redis[own.Redis.Topology.Replicas[0]];
        await using var app = await StartAsync(own.ConnectionString, TimeSpan.FromMilliseconds(200), async (IIdempotentRequest request) =>
        {
            return await request.CommitAsync(async tx =>
            {
                var balance = await tx.CreditAsync("a");
                replica.Freeze();
                return balance;
            });
        });

        var simultaneous = await Task.WhenAll(app.PostAsync("/", "1"), app.PostAsync("/", "1"));
        var later = await app.PostAsync("/", "1");

        Assert.Equal(["500", "500", "500"], simultaneous.Append(later).Select(reply => reply[..3]));
        Assert.Equal(1, await app.Store.BalanceAsync("a"));
        replica.Thaw();
        await Eventually.TrueAsync(async () => await app.PostAsync("/", "1") == "200 1", "the response is replayed");
    }

    private static IResult Fail(IIdempotentRequest request) => Results.Text(request.Id, statusCode: 503);

    private Task WaitForOthersAsync()
    {
        Interlocked.Increment(ref _runs);
        _started.Raise();
        return _mayCommit.Task;
    }

    private Task LoseClaimsAsync(TestApp app) => app.LoseKeysAsync($"idempotency:{_key}:{{default}}:*:*");

    /// <summary>Starts requests with one key, deletes the claims of all but the last, and then lets them all continue.</summary>
    private async Task<string[]> OverlapAsync(TestApp app, params string[] urls)
    {
        List<Task<string>> replies = [];
        foreach (var url in urls)
        {
            if (replies.Count > 0)
            {
                await LoseClaimsAsync(app);
            }
            replies.Add(app.PostAsync(url, _key));
            await _started.WaitAsync(replies.Count);
        }
        _mayCommit.SetResult();
        return await Task.WhenAll(replies);
    }

    private Task<TestApp> StartAsync(Delegate endpoint, Action<IdempotencyOptions>? configure = null, Partitions? accounts = null)
        => TestApp.StartAsync(redis.ConnectionString, app => app.Named(_key, accounts).Services.AddSingleton<TimeProvider>(_clock),
            app => app.MapPost("/", endpoint).RequireIdempotencyKey(key =>
            {
                key.ApplicationName = _key;
                configure?.Invoke(key);
            }));

    /// <summary>Names each key that a command reads. Ignores the commands with which the library monitors the server.</summary>
    private static IEnumerable<string> Describe(List<string> command)
    {
        var keys = command.FindAll(argument => argument.Contains("{default}", StringComparison.Ordinal));
        if (command.Contains(UserKeys.Reporters))
        {
            return [];
        }
        if (command[0] == "WAIT")
        {
            return ["WAIT"];
        }
        if (command[0].StartsWith("EVAL", StringComparison.Ordinal) && keys.Count > 0)
        {
            return [keys[0].Split(':')[0]];
        }
        return keys.Select(_ => "read");
    }

    private static Task<TestApp> StartAsync(string connectionString, TimeSpan acknowledgeTimeout, Delegate endpoint)
        => TestApp.StartAsync(connectionString, redis =>
        {
            redis.Configure(options => options.Durability = Durability.Replica);
            redis.Services.Configure<DurableWriterOptions>(options => options.AcknowledgeTimeout = acknowledgeTimeout);
        }, app => app.MapPost("/", endpoint).RequireIdempotencyKey());
}
