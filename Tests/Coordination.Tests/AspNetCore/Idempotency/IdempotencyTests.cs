using System.Net;
using System.Security.Claims;
using AspireRedis.Harness;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.AspNetCore.Idempotency;

public sealed class IdempotencyTests(RedisFixture redis) : IAsyncLifetime, IClassFixture<RedisFixture>
{
    private readonly string _key = Guid.NewGuid().ToString();
    private readonly TaskCompletionSource _hasStarted = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private WebApplication _app = null!;
    private Func<Task> _afterCommit = () => Task.CompletedTask;
    private Task _mayCommit = Task.CompletedTask;
    private int _runs;

    private IRedisStore Store => _app.Services.GetRequiredService<IRedisStore>();

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Repeated_request_gets_the_first_response_and_a_changed_body_gets_422()
    {
        var first = await PostAsync("/untyped");
        var again = await PostAsync("/untyped", key: $"\"{_key}\"");

        Assert.Equal((HttpStatusCode.Created, "1"), (first.Status, first.Body));
        Assert.Equal((first, 1), (again, _runs));
        Assert.Equal(HttpStatusCode.UnprocessableEntity, (await PostAsync("/untyped", amount: 2)).Status);
        Assert.Equal(HttpStatusCode.UnprocessableEntity, (await PostAsync("/typed")).Status);
        Assert.Equal(HttpStatusCode.BadRequest, (await PostAsync("/untyped", key: "")).Status);
        Assert.Equal(HttpStatusCode.BadRequest, (await PostAsync("/untyped", key: new string('k', 256))).Status);
        Assert.Equal(1, await Store.BalanceAsync("a"));
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Idempotency_keys_are_scoped_to_the_caller()
        => Assert.Equal(["1", "2", "3", "1"],
            [(await PostAsync("/value", user: "ann")).Body, (await PostAsync("/value", user: "bob")).Body, (await PostAsync("/value")).Body,
            (await PostAsync("/value", user: "ann")).Body]);

    [Theory]
    [Trait("Speed", "Fast")]
    [InlineData("/untyped", HttpStatusCode.Created)]
    [InlineData("/typed", HttpStatusCode.OK)]
    [InlineData("/value", HttpStatusCode.OK)]
    public async Task Retry_after_a_failure_that_follows_the_commit_gets_the_committed_response(
        string path, HttpStatusCode status)
    {
        _afterCommit = () => throw new FormatException();
        Assert.Equal(status, (await PostAsync(path)).Status);
        await Store.TransactAsync(tx => tx.CreditAsync("a", 10));
        _afterCommit = () => Task.CompletedTask;

        var retry = await PostAsync(path);

        Assert.Equal((status, "1", 11), (retry.Status, retry.Body, await Store.BalanceAsync("a")));
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Duplicate_request_waits_for_the_original_even_if_its_client_has_disconnected()
    {
        var (mayEnd, leaving) = (new TaskCompletionSource(), new CancellationTokenSource());
        _mayCommit = mayEnd.Task;
        var first = PostAsync("/value", cancellationToken: leaving.Token);
        await _hasStarted.Task;
        await leaving.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => first);

        var second = PostAsync("/value");
        mayEnd.SetResult();

        Assert.Equal(("1", 1), ((await second).Body, _runs));
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Concurrent_duplicate_gets_409_when_waiting_is_disabled()
    {
        var mayEnd = new TaskCompletionSource();
        _mayCommit = mayEnd.Task;
        var first = PostAsync("/impatient");
        await _hasStarted.Task;

        Assert.Equal(HttpStatusCode.Conflict, (await PostAsync("/impatient")).Status);

        mayEnd.SetResult();
        Assert.Equal("1", (await first).Body);
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Invalid_request_does_not_consume_its_idempotency_key()
    {
        using var http = new HttpClient { BaseAddress = new Uri(_app.Urls.First()), DefaultRequestHeaders = { { "Idempotency-Key", _key } } };

        Assert.Equal(HttpStatusCode.BadRequest, (await http.PostAsJsonAsync("/value", "not a credit")).StatusCode);
        Assert.Equal(HttpStatusCode.OK, (await PostAsync("/value")).Status);
    }

    [Fact]
    public async Task Idempotency_key_of_a_rejected_request_is_reusable_after_its_retention_period()
    {
        Assert.Equal("1", (await PostAsync("/refuse")).Body);

        await Eventually.TrueAsync(async () => (await PostAsync("/refuse", amount: 2)).Body == "2", "the key is new again");
    }

    public async ValueTask InitializeAsync()
    {
        var builder = TestHost.CreateWebBuilder(redis.ConnectionString);
        builder.AddRedisCoordination().Named($"i{Guid.NewGuid():N}");
        _app = builder.Build();
        _app.Use((context, next) =>
        {
            if (context.Request.Headers["User"] is [{ } user])
            {
                context.User = new ClaimsPrincipal(new ClaimsIdentity([new Claim("sub", user)], "test"));
            }
            return next(context);
        });
        var group = _app.MapGroup("").RequireIdempotencyKey(o => o.CallerClaims = ["sub"]);
        group.MapPost("/untyped", (Credited credit, IIdempotentRequest request) => RunAsync(
            request, async tx => Results.Created($"/credits/{request.Id}", await tx.CreditAsync("a", credit.Amount))));
        group.MapPost("/typed", (Credited credit, IIdempotentRequest request) => RunAsync(
            request, async tx => TypedResults.Ok(await tx.CreditAsync("a", credit.Amount))));
        group.MapPost("/value", (Credited credit, IIdempotentRequest request) => RunAsync(request, tx => tx.CreditAsync("a", credit.Amount)));
        group.MapPost("/impatient", (IIdempotentRequest request) => RunAsync(request, tx => tx.CreditAsync("a")))
            .RequireIdempotencyKey(o => o.WaitTimeout = TimeSpan.Zero);
        group.MapPost("/refuse", () => Results.Conflict(++_runs)).RequireIdempotencyKey(o => o.ErrorRetentionPeriod = TimeSpan.FromSeconds(1));
        await _app.StartAsync();
    }

    public async ValueTask DisposeAsync() => await _app.DisposeAsync();

    private async Task<CommitResult<T>> RunAsync<T>(
        IIdempotentRequest request, Func<IRedisTransaction, Task<T>> transaction)
    {
        Interlocked.Increment(ref _runs);
        _hasStarted.TrySetResult();
        await _mayCommit;
        var result = await request.CommitAsync(transaction);
        await _afterCommit();
        return result;
    }

    private async Task<(HttpStatusCode Status, string Body, Uri? Location)> PostAsync(
        string path, long amount = 1, string? key = null, string? user = null, CancellationToken cancellationToken = default)
    {
        using var http = new HttpClient { BaseAddress = new Uri(_app.Urls.First()) };
        foreach (var (name, value) in new[] { ("Idempotency-Key", key ?? _key), ("User", user) }.Where(h => h.Item2 is { Length: > 0 }))
        {
            http.DefaultRequestHeaders.Add(name, value);
        }
        using var response = await http.PostAsJsonAsync(path, new Credited("a", amount), cancellationToken);
        return (response.StatusCode, await response.Content.ReadAsStringAsync(cancellationToken), response.Headers.Location);
    }
}
