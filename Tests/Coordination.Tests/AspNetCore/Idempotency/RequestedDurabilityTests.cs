using AspireRedis.Harness;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Mvc;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.AspNetCore.Idempotency;

/// <summary>Tests requests that ask for replicated writes when the default durability is Memory.</summary>
public sealed class RequestedDurabilityTests : IAsyncLifetime
{
    private const string TooFewServers = "503 Too few servers have the data for this response. The outcome is unknown. Try again.";

    private OwnServers _servers = null!;
    private WebApplication _app = null!;
    private Func<Task> _beforeCommit = () => Task.CompletedTask;
    private int _runs;

    private IRedisStore Store => _app.Services.GetRequiredService<IRedisStore>();

    public async ValueTask InitializeAsync()
    {
        _servers = await OwnServers.StartAsync(new() { Replicas = 1, Sentinels = 0 });
        var builder = TestHost.CreateWebBuilder(_servers.ConnectionString);
        builder.Configuration["Redis:Durability"] = "Memory";
        builder.AddRedisCoordination().NamedAfterHost();
        builder.Services.AddProblemDetails().AddExceptionHandler<RedisExceptionHandler>();
        _app = builder.Build();
        _app.UseExceptionHandler();
        var endpoints = _app.MapGroup("").RequireIdempotencyKey(key =>
        {
            key.IsOptional = true;
            key.Durability = http => http.Request.Headers.ContainsKey("Replica") ? Durability.Replica : null;
        });
        endpoints.MapPost("/credit", CreditAsync);
        endpoints.MapPost("/refuse", RefuseAsync);
        endpoints.MapPost("/refuse-then-freeze", RefuseThenFreeze);
        endpoints.MapPost("/without-commit", FreezeReplicaAsync);
        endpoints.MapPost("/lease", LeaseAsync);
        endpoints.MapPost("/repeatable", WriteRepeatablyAsync);
        await _app.StartAsync();
    }

    public async ValueTask DisposeAsync()
    {
        await _app.DisposeAsync();
        await _servers.DisposeAsync();
    }

    [Theory]
    [InlineData("1")]
    [InlineData(null)]
    public async Task Endpoint_does_not_run_if_the_requested_level_cannot_be_reached(string? key)
    {
        await FreezeReplicaAsync();

        Assert.Equal(TooFewServers, await PostAsync("/credit", key, asksForReplica: true));

        Assert.Equal(0, _runs);
        Assert.Equal("200 1", await PostAsync("/credit", key, asksForReplica: false));
    }

    [Theory]
    [InlineData("1")]
    [InlineData(null)]
    public async Task Final_commit_waits_for_the_requested_level(string? key)
    {
        _beforeCommit = FreezeReplicaAsync;

        Assert.StartsWith("503 The change was made", await PostAsync("/credit", key, asksForReplica: true), StringComparison.Ordinal);

        Assert.Equal(1, await Store.BalanceAsync("a"));
    }

    [Fact]
    public async Task Replay_waits_for_a_higher_level_than_its_commit_had()
    {
        await FreezeReplicaAsync();
        Assert.Equal("200 1", await PostAsync("/credit", "1", asksForReplica: false));

        Assert.Equal(TooFewServers, await PostAsync("/credit", "1", asksForReplica: true));

        _servers.Redis[_servers.Redis.Topology.Replicas[0]].Thaw();
        await Eventually.TrueAsync(async () => await PostAsync("/credit", "1", asksForReplica: true) == "200 1", "it is replayed");
        Assert.Equal(1, _runs);
    }

    [Theory]
    [InlineData("/credit")]
    [InlineData("/refuse")]
    public async Task Response_of_an_overlapping_attempt_waits_for_the_requested_level(string url)
    {
        _beforeCommit = async () =>
        {
            _beforeCommit = () => Task.CompletedTask;
            await FreezeReplicaAsync();
            var database = _app.Services.GetRequiredService<RedisDeployment>().Connection.GetDatabase();
            await database.ScriptEvaluateAsync("redis.call('DEL', redis.call('KEYS', 'idempotency:*:claim')[1])");
            Assert.DoesNotContain("503", await PostAsync(url, "1", asksForReplica: false), StringComparison.Ordinal);
        };

        Assert.Equal(TooFewServers, await PostAsync(url, "1", asksForReplica: true));

        Assert.Equal(2, _runs);
    }

    [Fact]
    public async Task Refusal_that_is_not_durable_is_not_reported_as_a_change()
    {
        _beforeCommit = FreezeReplicaAsync;

        Assert.Equal(TooFewServers, await PostAsync("/refuse", "1", asksForReplica: true));
    }

    [Fact]
    public async Task Refusal_is_stored_with_the_requested_level()
        => Assert.Equal(TooFewServers, await PostAsync("/refuse-then-freeze", "1", asksForReplica: true));

    [Theory]
    [InlineData("1")]
    [InlineData(null)]
    public async Task Success_without_a_final_commit_waits_for_the_requested_level(string? key)
        => Assert.Equal(TooFewServers, await PostAsync("/without-commit", key, asksForReplica: true));

    [Theory]
    [InlineData("/lease")]
    [InlineData("/repeatable")]
    public async Task Write_before_the_final_commit_is_not_reported_as_the_change(string url)
    {
        await FreezeReplicaAsync();

        Assert.Equal(TooFewServers, await PostAsync(url, "1", asksForReplica: false));
    }

    [Fact]
    public async Task Key_stays_free_if_the_requested_level_cannot_be_reached()
    {
        await FreezeReplicaAsync();
        Assert.Equal(TooFewServers, await PostAsync("/refuse", "1", asksForReplica: true));

        Assert.Equal("200 1", await PostAsync("/credit", "1", asksForReplica: false));
    }

    private static async Task LeaseAsync(ILeaseProvider leases)
    {
        await using var lease = await leases.AcquireAsync("a", new LeaseOptions { Durability = Durability.Replica });
    }

    private Task<long> WriteRepeatablyAsync()
        => Store.TransactAsync(tx => tx.CreditAsync("a"), new() { Durability = Durability.Replica, IsRepeatable = true });

    private async Task<IResult> CreditAsync(IIdempotentRequest request)
    {
        _runs++;
        await _beforeCommit();
        return await request.CommitAsync(tx => tx.CreditAsync("a"), new() { Durability = Durability.Memory });
    }

    private async Task<IResult> RefuseAsync()
    {
        _runs++;
        await _beforeCommit();
        return Results.Problem("Sold out.", statusCode: StatusCodes.Status409Conflict);
    }

    private IResult RefuseThenFreeze(HttpResponse response)
    {
        // This callback runs just before the response is stored.
        response.OnStarting(FreezeReplicaAsync);
        return Results.Problem("Sold out.", statusCode: StatusCodes.Status409Conflict);
    }

    private Task FreezeReplicaAsync()
    {
        _servers.Redis[_servers.Redis.Topology.Replicas[0]].Freeze();
        return Task.CompletedTask;
    }

    /// <summary>Returns the status and the body. For an error, the text is only <see cref="ProblemDetails.Detail"/>.</summary>
    private async Task<string> PostAsync(string url, string? key, bool asksForReplica)
    {
        using var http = new HttpClient { BaseAddress = new Uri(_app.Urls.Single()) };
        if (key is not null)
        {
            http.DefaultRequestHeaders.Add("Idempotency-Key", IdempotencyKey.Of(key));
        }
        if (asksForReplica)
        {
            http.DefaultRequestHeaders.Add("Replica", "yes");
        }

        using var response = await http.PostAsync(url, content: null);
        if (response.IsSuccessStatusCode)
        {
            return $"{response.StatusCode:D} {await response.Content.ReadAsStringAsync()}";
        }
        var problem = await response.Content.ReadFromJsonAsync<ProblemDetails>();
        return $"{response.StatusCode:D} {problem!.Detail}";
    }
}
