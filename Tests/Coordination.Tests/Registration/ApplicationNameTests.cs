using AspireRedis.Harness;
using AspireRedis.Testing;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Registration;

[Trait("Speed", "Fast")]
public sealed class ApplicationNameTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private const string Line = """ "Redis": { "ApplicationName": "Cinema.Api" }""";

    [Theory]
    [InlineData("Development")]
    [InlineData("Production")]
    public async Task Service_that_declares_data_does_not_start_without_a_name(string environment)
    {
        var builder = CreateBuilder();
        builder.Environment.EnvironmentName = environment;
        builder.AddRedisCoordination().Record<Account>(_ => { });
        await using var app = builder.Build();

        var error = await Assert.ThrowsAsync<InvalidOperationException>(() => app.StartAsync());

        Assert.Contains(Line, error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Service_with_an_idempotent_endpoint_does_not_start_without_a_name()
    {
        var builder = CreateBuilder();
        builder.AddRedisCoordination();
        await using var app = builder.Build();
        app.MapPost("/", () => "sold").RequireIdempotencyKey();

        var error = await Assert.ThrowsAsync<InvalidOperationException>(() => app.StartAsync());

        Assert.Contains(Line, error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Service_without_a_name_can_lock_read_and_broadcast_but_not_commit()
    {
        var builder = CreateBuilder();
        builder.AddRedisCoordination();
        await using var app = builder.Build();
        await app.StartAsync();
        var store = app.Services.GetRequiredService<IRedisStore>();

        var error = await Assert.ThrowsAsync<InvalidOperationException>(() => store.WriteAsync(tx => tx.Set("7", new Unsaved(1))));

        Assert.Contains(Line, error.Message, StringComparison.Ordinal);
        Assert.Empty((object?[])(await redis.Redis.Processes.Values.First().ExecuteAsync(default, "KEYS", "unsaved:*"))!);
        Assert.Null(await store.TransactAsync(tx => tx.GetAsync<Unsaved>("7")));
        await store.WriteAsync(tx => tx.Broadcast(new Audited("sent")));
        await using var lease = await app.Services.GetRequiredService<ILeaseProvider>().AcquireAsync("door");
        Assert.True(lease.IsHeld);
    }

    [Fact]
    public async Task Service_in_memory_needs_no_name()
    {
        var builder = CreateBuilder();
        builder.AddRedisCoordination().Record<Account>(_ => { }).Services.UseInMemoryRedis();
        await using var app = builder.Build();
        app.MapPost("/", () => "sold").RequireIdempotencyKey();
        await app.StartAsync();
        var store = app.Services.GetRequiredService<IRedisStore>();

        await store.WriteAsync(tx => tx.Set("ann", new Account(3)));

        Assert.Equal(new Account(3), await store.GetAsync<Account>("ann"));
    }

    [Theory]
    [InlineData("Redis:ApplicationName")]
    [InlineData("Redis:redis:ApplicationName")]
    public async Task Setting_overrides_the_option_also_without_the_package_for_hosts(string key)
    {
        var builder = CreateBuilder();
        builder.Configuration[key] = " cinema\r";
        builder.Services.AddRedisCoordinationCore().Configure(options => options.ApplicationName = "other");
        await using var app = builder.Build();

        Assert.Equal(new ServiceName("cinema", IsMissing: false), app.Services.Deployment().Store.Service);
    }

    [Fact]
    public async Task Repeated_request_gets_its_first_response_after_the_project_was_renamed()
    {
        var key = Guid.NewGuid().ToString();

        var first = await OrderAsync("Cinema.Api", key);
        var repeated = await OrderAsync("Tickets.Web", key);

        Assert.Equal(("Cinema.Api", "Cinema.Api"), (first, repeated));
    }

    private async Task<string> OrderAsync(string project, string key)
    {
        var builder = CreateBuilder(project);
        builder.Configuration["Redis:ApplicationName"] = "cinema";
        builder.AddRedisCoordination();
        await using var app = builder.Build();
        app.MapPost("/", () => project).RequireIdempotencyKey();
        await app.StartAsync();

        using var http = new HttpClient { DefaultRequestHeaders = { { "Idempotency-Key", key } } };
        using var response = await http.PostAsync(app.Urls.Single(), content: null);
        await app.StopAsync();
        return await response.Content.ReadAsStringAsync();
    }

    private WebApplicationBuilder CreateBuilder(string project = "Cinema.Api")
    {
        var builder = WebApplication.CreateEmptyBuilder(new() { ApplicationName = project });
        builder.WebHost.UseKestrelCore().UseUrls("http://127.0.0.1:0");
        builder.Services.AddRouting();
        builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;
        return builder;
    }

    [RedisName("unsaved")]
    private sealed record Unsaved(int Count);
}
