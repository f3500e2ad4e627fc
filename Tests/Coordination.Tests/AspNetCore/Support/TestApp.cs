using AspireRedis.Harness;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Diagnostics;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>A web application and its client. The response to an exception is its message.</summary>
internal sealed class TestApp(WebApplication app) : IAsyncDisposable
{
    private readonly HttpClient _http = new() { BaseAddress = new Uri(app.Urls.Single()) };

    public IServiceProvider Services => app.Services;

    public IRedisStore Store => Services.GetRequiredService<IRedisStore>();

    public static async Task<TestApp> StartAsync(
        string connectionString, Action<RedisCoordinationBuilder> configure, Action<WebApplication> map)
    {
        var builder = TestHost.CreateWebBuilder($"asyncTimeout=15000,{connectionString}");
        configure(builder.AddRedisCoordination().NamedAfterHost());
        var app = builder.Build();
        app.UseExceptionHandler(new ExceptionHandlerOptions
        {
            ExceptionHandler = context => context.Response.WriteAsync(context.Features.Get<IExceptionHandlerFeature>()!.Error.Message),
        });
        map(app);
        await app.StartAsync();
        return new TestApp(app);
    }

    /// <summary>Sends a request with an idempotency key, and returns the status, a space, and the body.</summary>
    public async Task<string> PostAsync(string url, string key)
    {
        using var request = new HttpRequestMessage(HttpMethod.Post, url) { Headers = { { "Idempotency-Key", IdempotencyKey.Of(key) } } };
        using var response = await _http.SendAsync(request);
        return $"{response.StatusCode:D} {await response.Content.ReadAsStringAsync()}";
    }

    /// <summary>Deletes the keys that match a pattern, as if a failover had lost them.</summary>
    public Task LoseKeysAsync(string pattern) => Services.GetRequiredService<RedisDeployment>().Connection.GetDatabase()
        .ScriptEvaluateAsync("for _, key in ipairs(redis.call('KEYS', ARGV[1])) do redis.call('DEL', key) end", [], [pattern]);

    public async ValueTask DisposeAsync()
    {
        _http.Dispose();
        await app.DisposeAsync();
    }
}
