using AspireRedis.Harness;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Coordination.Tests.Fast.AspNetCore;

/// <summary>Tests endpoints that have set <see cref="IdempotencyOptions.IsOneTransaction"/>.</summary>
public sealed class OneTransactionTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private readonly string _key = $"o{Guid.NewGuid():N}";
    private readonly TestSignal _started = new("Started");
    private int _runs;

    [Theory]
    [InlineData(200)]
    [InlineData(400)]
    [InlineData(409)]
    [InlineData(429)]
    [InlineData(0)]
    public async Task Simultaneous_duplicates_get_the_response_of_the_one_that_commits(int statusIfTaken)
    {
        await using var app = await StartAsync(async (IIdempotentRequest request) =>
        {
            // A lock would let only one request get here.
            await MeetAsync(5);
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

        var replies = await Task.WhenAll(Enumerable.Range(0, 5).Select(_ => app.PostAsync("/", _key)));

        Assert.Matches("^200 [0-9a-f]{32}$", Assert.Single(replies.Distinct()));
        Assert.Equal((replies[0], 5, 1), (await app.PostAsync("/", _key), _runs, await app.Store.BalanceAsync("a")));
    }

    [Fact]
    public async Task Duplicate_that_throws_before_committing_gets_the_response_of_the_original()
    {
        var otherHasCommitted = new TaskCompletionSource();
        await using var app = await StartAsync(async (IIdempotentRequest request) =>
        {
            if (Interlocked.Increment(ref _runs) == 1)
            {
                _started.Raise();
                await otherHasCommitted.Task;
                throw new InvalidOperationException("The account already exists.");
            }
            return await request.CommitAsync(tx => tx.CreditAsync("a"));
        });
        var slow = app.PostAsync("/", _key);
        await _started.WaitAsync(1);

        Assert.Equal("200 1", await app.PostAsync("/", _key));
        otherHasCommitted.SetResult();

        Assert.Equal("200 1", await slow);
    }

    [Fact]
    public async Task Concurrent_request_with_the_same_idempotency_key_and_another_body_gets_422()
    {
        await using var app = await StartAsync(async (string id, IIdempotentRequest request) =>
        {
            await MeetAsync(2);
            return await request.CommitAsync(tx => tx.CreditAsync(id));
        });

        var replies = await Task.WhenAll(app.PostAsync("/?id=a", _key), app.PostAsync("/?id=b", _key));

        Assert.Equal(["200", "422"], replies.Select(reply => reply[..3]).Order());
        Assert.Equal("422", (await app.PostAsync("/?id=c", _key))[..3]);
        Assert.Equal(1, await app.Store.BalanceAsync("a") + await app.Store.BalanceAsync("b"));
    }

    [Theory]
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

    [Theory]
    [InlineData("undeclared")]
    [InlineData("repeatable")]
    [InlineData("named")]
    [InlineData("event")]
    [InlineData("forget")]
    public async Task Single_transaction_endpoint_rejects_any_additional_write(string kind)
    {
        await using var app = await StartAsync((IIdempotentRequest request, IRedisStore store, IEventPublisher events) => kind switch
        {
            "named" => request.OnceAsync("credit", tx => tx.CreditAsync("a")),
            "event" => events.PublishAsync(new Credited("a"), new() { IsRepeatable = true }),
            "forget" => request.ForgetAsync("1"),
            _ => store.TransactAsync(tx => tx.CreditAsync("a"), new() { IsRepeatable = kind == "repeatable" }),
        });

        Assert.Matches("^500 Nothing was .* has set IsOneTransaction", await app.PostAsync("/", _key));
        Assert.Equal(0, await app.Store.BalanceAsync("a"));
    }

    [Fact]
    public async Task Commit_outside_the_partition_of_the_idempotency_key_throws_a_helpful_error()
    {
        await using var app = await StartAsync(
            (IIdempotentRequest request) => request.CommitAsync(tx => tx.CreditAsync("a")), accounts: new Partitions("accounts", 4));

        Assert.Matches("^500 Nothing was written.*PartitionIdempotencyKeys", await app.PostAsync("/", _key));
        Assert.Equal(0, await app.Store.BalanceAsync("a"));
    }

    [Fact]
    public async Task Record_keyed_by_the_request_id_shares_the_partition_of_the_idempotency_key()
    {
        var partitions = new Partitions("accounts", 4);
        await using var app = await StartAsync(
            (IIdempotentRequest request) => request.CommitAsync(async tx => $"{await tx.CreditAsync(request.Id)} {request.Id}"),
            accounts: partitions, keys: partitions);

        var replies = await Task.WhenAll(Enumerable.Range(0, 20).Select(n => app.PostAsync("/", _key + n)));

        Assert.All(replies, reply => Assert.StartsWith("200 1 ", reply, StringComparison.Ordinal));
        Assert.NotEqual(1, replies.Select(reply => partitions.NumberOf(reply[6..])).Distinct().Count());
        using var scope = app.Services.CreateScope();
        await scope.ServiceProvider.GetRequiredService<IIdempotentRequest>().ForgetAsync(replies[0][6..]);
        Assert.Equal(("410", replies[1]), ((await app.PostAsync("/", _key + 0))[..3], await app.PostAsync("/", _key + 1)));
    }

    [Fact]
    public async Task Endpoints_with_and_without_single_transaction_mode_share_idempotency_keys()
    {
        await using var old = await StartAsync(CreditAsync, key => key.IsOneTransaction = false);
        await using var upgraded = await StartAsync(CreditAsync);

        Assert.Equal(("200 1", "200 1"), (await old.PostAsync("/", _key + 1), await upgraded.PostAsync("/", _key + 1)));
        Assert.Equal(("200 2", "200 2"), (await upgraded.PostAsync("/", _key + 2), await old.PostAsync("/", _key + 2)));

        static Task<CommitResult<long>> CreditAsync(IIdempotentRequest request) => request.CommitAsync(tx => tx.CreditAsync("a"));
    }

    [Fact]
    public async Task Request_commits_nothing_if_an_older_app_version_takes_its_idempotency_key()
    {
        await using var old = await StartAsync(() => Results.StatusCode(503), key => key.IsOneTransaction = false);
        await using var upgraded = await StartAsync(async (IIdempotentRequest request) =>
        {
            if (++_runs == 1)
            {
                await old.PostAsync("/", _key);
            }
            return await request.CommitAsync(tx => tx.CreditAsync("a"));
        });

        Assert.Equal("409", (await upgraded.PostAsync("/", _key))[..3]);
        Assert.Equal(("200 1", "200 1"), (await upgraded.PostAsync("/", _key), await old.PostAsync("/", _key)));
    }

    private Task MeetAsync(int requests)
    {
        Interlocked.Increment(ref _runs);
        _started.Raise();
        return _started.WaitAsync(requests);
    }

    private Task<TestApp> StartAsync(
        Delegate endpoint, Action<IdempotencyOptions>? configure = null, Partitions? accounts = null, Partitions? keys = null)
        => TestApp.StartAsync(redis.ConnectionString, app => app.Named(_key, accounts).PartitionIdempotencyKeys(keys),
            app => app.MapPost("/", endpoint).RequireIdempotencyKey(key =>
            {
                key.IsOneTransaction = true;
                configure?.Invoke(key);
            }));
}
