using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;
using StackExchange.Redis;

namespace AspireRedis.EntityFrameworkCore.Tests;

/// <summary>Tests two releases that run together. The endpoint of one commits in PostgreSQL, and that of the other in Redis.</summary>
public sealed class MovedEndpointTests(PostgresFixture postgres) : IClassFixture<PostgresFixture>, IAsyncLifetime
{
    private readonly TestDatabase _database = TestDatabase.On(postgres);
    private readonly List<SalesService> _services = [];
    private OwnServers _servers = null!;
    private ConnectionMultiplexer _redis = null!;
    private SalesService _inSql = null!;
    private SalesService _inRedis = null!;

    public async ValueTask InitializeAsync()
    {
        _servers = await OwnServers.StartAsync();
        _redis = await ConnectionMultiplexer.ConnectAsync(await _servers.Redis.DirectConnectionStringAsync());
        _inSql = await StartAsync(new SalesService { RedisConnection = _servers.ConnectionString });
        _inRedis = await StartAsync(new SalesService { RedisConnection = _servers.ConnectionString, RequireKey = SalesService.InRedis });
        _inRedis.Endpoint = (request, _) => QueueAsync(request);
    }

    public async ValueTask DisposeAsync()
    {
        foreach (var service in _services)
        {
            await service.DisposeAsync();
        }

        await _redis.DisposeAsync();
        await _servers.DisposeAsync();
        _database.Dispose();
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Uncertain_commit_in_SQL_is_replayed_by_the_release_that_commits_in_Redis(bool isKeyOfOldVersion)
    {
        await CommitWithoutKnowingAsync();
        if (isKeyOfOldVersion)
        {
            await RemoveStoreFromKeyAsync();
        }

        // While the database is down, the request must not fall back to Redis.
        _inRedis.Faults.BeforeConnect = () => throw new IOException();
        Assert.Equal(503, (await _inRedis.PostAsync()).Status);
        _inRedis.Faults.BeforeConnect = () => Task.CompletedTask;
        var reply = await _inRedis.PostAsync();

        Assert.Equal(new Reply(201, SalesService.BodyOf(Assert.Single(await _inSql.SalesAsync())), IsReplayed: true), reply);
        Assert.Equal((1, 0), await CountEffectsAsync());
    }

    [Fact]
    public async Task Release_without_the_inbox_does_not_repeat_a_request_that_SQL_may_have()
    {
        var withoutInbox = await StartAsync(new SalesService
        {
            RedisConnection = _servers.ConnectionString,
            RequireKey = SalesService.InRedis,
            AddInboxes = _ => { },
            Endpoint = (request, _) => QueueAsync(request),
        });
        await CommitWithoutKnowingAsync();

        Assert.Equal(503, (await withoutInbox.PostAsync()).Status);

        Assert.True((await _inSql.PostAsync()).IsReplayed);
        Assert.Equal((1, 0), await CountEffectsAsync());
    }

    [Fact]
    public async Task Stalled_attempt_commits_nothing_in_Redis_after_its_repetition_in_SQL()
    {
        var hasCommitted = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var mayCopy = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        Task<Reply> repetition = null!;

        // Until this step ends, Redis has no copy of the response.
        _inSql.AtStep = (step, _) => step == "committed" && hasCommitted.TrySetResult() ? mayCopy.Task : Task.CompletedTask;
        _inRedis.Endpoint = async (request, _) =>
        {
            await DeleteClaimAsync();
            repetition = _inSql.PostAsync();
            await hasCommitted.Task.WaitAsync(Eventually.DefaultBound);
            return await QueueAsync(request);
        };

        var stalled = await _inRedis.PostAsync();
        mayCopy.SetResult();

        Assert.Equal((503, 201), (stalled.Status, (await repetition).Status));
        Assert.Equal((1, 0), await CountEffectsAsync());
    }

    [Theory]
    [InlineData(200, 1)]
    [InlineData(404, 0)]
    public async Task Stalled_attempt_commits_nothing_in_SQL_after_its_repetition_in_Redis(int status, int queued)
    {
        Reply? repetition = null;
        _inRedis.Endpoint = (request, _) => status == 200 ? QueueAsync(request) : Task.FromResult(Results.NotFound());
        _inSql.Endpoint = async (request, ledger) =>
        {
            await DeleteClaimAsync();
            repetition = await _inRedis.PostAsync();
            return await _inSql.SellAsync(request, ledger);
        };

        var stalled = await _inSql.PostAsync();

        Assert.Equal((503, status), (stalled.Status, repetition!.Status));
        Assert.Equal(repetition.Replayed, await _inSql.PostAsync());
        Assert.Equal((0, queued), await CountEffectsAsync());
    }

    [Fact]
    public async Task Request_that_has_failed_in_both_stores_can_still_commit()
    {
        _inSql.Endpoint = _inRedis.Endpoint = (request, _) => throw new IOException($"The request {request.Id} fails.");
        Assert.Equal(500, (await _inSql.PostAsync()).Status);
        Assert.Equal(500, (await _inRedis.PostAsync()).Status);

        _inSql.Endpoint = null;
        var reply = await _inSql.PostAsync();

        Assert.Equal(201, reply.Status);
        Assert.Equal(reply.Replayed, await _inRedis.PostAsync());
        Assert.Equal((1, 0), await CountEffectsAsync());
    }

    private static async Task<IResult> QueueAsync(IIdempotentRequest request) => await request.CommitAsync(async tx =>
    {
        var earlier = await tx.GetAsync<Queued>("orders");
        tx.Set("orders", new Queued((earlier?.Count ?? 0) + 1));
        return Results.Text("queued");
    });

    /// <summary>Sends a request that loses the reply to its commit, and then cannot read the inbox.</summary>
    private async Task CommitWithoutKnowingAsync()
    {
        _inSql.Endpoint = async (request, ledger) => await request.CommitAsync(ledger, () =>
        {
            _inSql.Faults.LoseNextCommitReply();
            _inSql.Faults.BeforeConnect = () => throw new IOException();
            return Task.FromResult(TypedResults.Created("/sales", ledger.Add(new Note()).Entity));
        });
        Assert.Equal(500, (await _inSql.PostAsync()).Status);
        _inSql.Endpoint = null;
        _inSql.Faults.BeforeConnect = () => Task.CompletedTask;
        await Eventually.TrueAsync(async () => await FindKeysAsync("idempotency:*:claim") is [], "the claim is released");
    }

    /// <summary>Gives the key the form that version 0.4 stores.</summary>
    private async Task RemoveStoreFromKeyAsync()
    {
        var key = Assert.Single(await FindKeysAsync("idempotency:*:key:*"));
        var stored = (string)(await _redis.GetDatabase().StringGetAsync(key))!;
        var changed = stored.Replace(",\"Store\":\"sql:sales\"", "", StringComparison.Ordinal);
        Assert.NotEqual(stored, changed);
        await _redis.GetDatabase().StringSetAsync(key, changed);
    }

    private async Task DeleteClaimAsync()
        => await _redis.GetDatabase().KeyDeleteAsync(Assert.Single(await FindKeysAsync("idempotency:*:claim")));

    private async Task<RedisKey[]> FindKeysAsync(string pattern)
        => await _redis.GetServers().Single().KeysAsync(pattern: pattern).ToArrayAsync();

    private async Task<(int Sold, int Queued)> CountEffectsAsync()
    {
        var queued = await _inRedis.Services.GetRequiredService<IRedisStore>().GetAsync<Queued>("orders");
        return ((await _inSql.SalesAsync()).Count, queued?.Count ?? 0);
    }

    private async Task<SalesService> StartAsync(SalesService service)
    {
        await service.StartAsync(_database.Use);
        _services.Add(service);
        return service;
    }

    [RedisName("queued")]
    private sealed record Queued(int Count);
}
