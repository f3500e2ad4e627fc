using System.Net;
using System.Net.Http.Json;
using System.Security.Claims;
using AspireRedis.Harness;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>Contains the helpers that the <c>IdempotencyTests</c> of several tiers share.</summary>
public abstract class IdempotencyTestBase(RedisFixture redis) : IAsyncLifetime
{
    private protected readonly string _key = Guid.NewGuid().ToString();
    private protected readonly TaskCompletionSource _hasStarted = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private protected WebApplication _app = null!;
    private protected Func<Task> _afterCommit = () => Task.CompletedTask;
    private protected Task _mayCommit = Task.CompletedTask;
    private protected int _runs;

    private protected IRedisStore Store => _app.Services.GetRequiredService<IRedisStore>();

    public async Task InitializeAsync()
    {
        var builder = WebApplication.CreateSlimBuilder();
        builder.Logging.ClearProviders();
        builder.WebHost.UseUrls("http://127.0.0.1:0");
        builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;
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
        group.MapDelete("/credits/{id}", (string id, IIdempotentRequest request) => request.ForgetAsync(id))
            .RequireIdempotencyKey(o => o.IsOptional = true);
        await _app.StartAsync();
    }

    public async Task DisposeAsync() => await _app.DisposeAsync();

    private protected async Task<CommitResult<T>> RunAsync<T>(
        IIdempotentRequest request, Func<IRedisTransaction, Task<T>> transaction)
    {
        Interlocked.Increment(ref _runs);
        _hasStarted.TrySetResult();
        await _mayCommit;
        var result = await request.CommitAsync(transaction);
        await _afterCommit();
        return result;
    }

    private protected async Task<(HttpStatusCode Status, string Body, Uri? Location)> PostAsync(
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
