using System.Net;
using System.Text.Json;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.Testing;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Benchmarks.Growth;

/// <summary>A web service with an empty database, in which a workload runs once at one size.</summary>
internal sealed class Scene(Via via, int size, string connectionString, Meter meter) : IAsyncDisposable
{
    private const int Callers = 16;
    private const int ItemsPerCommit = 100;

    private readonly CancellationTokenSource _ended = new();
    private readonly HttpClient _http = new(new SocketsHttpHandler { UseProxy = false });
    private WebApplication? _app;

    public Via Via => via;

    public int Size => size;

    public string ConnectionString => connectionString;

    public Meter Meter => meter;

    /// <summary>Gets the backend in memory; null if the service uses Redis.</summary>
    public InMemoryRedis? Memory { get; } = via == Via.Memory ? new InMemoryRedis(new TestClock()) : null;

    public Tally Tally { get; } = new();

    public IServiceProvider Services => _app!.Services;

    public IRedisStore Store => Get<IRedisStore>();

    /// <summary>Fails the workload, because work with a wrong result would have a meaningless cost.</summary>
    public static void Check(bool isRight)
    {
        if (!isRight)
        {
            throw new InvalidOperationException("The result of the workload is wrong.");
        }
    }

    /// <summary>Calls a function for each number below the count, with several concurrent callers.</summary>
    public static Task EachAsync(int count, Func<int, Task> call)
        => Parallel.ForAsync(0, count, new ParallelOptions { MaxDegreeOfParallelism = Callers }, async (number, _) => await call(number));

    public T Get<T>()
        where T : notnull
        => Services.GetRequiredService<T>();

    /// <summary>Starts the service. A second call replaces it with a new release, and keeps the data.</summary>
    public async Task StartAsync(Action<RedisCoordinationBuilder>? declare = null, Action<WebApplication>? map = null)
    {
        await StopAsync();
        var builder = WebApplication.CreateEmptyBuilder(new() { ApplicationName = "growth", EnvironmentName = "Production" });
        builder.WebHost.UseKestrelCore().ConfigureKestrel(kestrel => kestrel.Listen(IPAddress.Loopback, 0));
        builder.Configuration["ConnectionStrings:redis"] = connectionString;
        builder.Configuration["Redis:Health:RequireAppendOnlyFile"] = "false";
        builder.Services.AddRouting().AddSingleton(Tally);
        builder.Services.AddAuthorizationBuilder().AddPolicy("anyone", policy => policy.RequireAssertion(_ => true));
        var redis = builder.AddRedisCoordination().NamedAfterHost();
        declare?.Invoke(redis);
        if (Memory is not null)
        {
            builder.Services.UseInMemoryRedis(Memory).AddSingleton(Memory.Clock);
        }

        _app = builder.Build();
        map?.Invoke(_app);
        if (via == Via.Page)
        {
            _app.MapOperatorPage(configure: page =>
            {
                page.ActionPolicy = "anyone";
                page.Records.Add("account");
            });
        }

        await _app.StartAsync();
    }

    public async Task StopAsync()
    {
        if (_app is null)
        {
            return;
        }

        await _app.StopAsync();
        await _app.DisposeAsync();
        _app = null;
    }

    /// <summary>Makes one change for each number below <see cref="Size"/>, with many changes in each commit.</summary>
    public Task FillAsync(Action<IRedisTransaction, int> change) => FillAsync((tx, number) =>
    {
        change(tx, number);
        return Task.CompletedTask;
    });

    /// <inheritdoc cref="FillAsync(Action{IRedisTransaction, int})"/>
    public async Task FillAsync(Func<IRedisTransaction, int, Task> changeAsync)
    {
        foreach (var numbers in Enumerable.Range(0, size).Chunk(ItemsPerCommit))
        {
            await Store.TransactAsync(tx => Task.WhenAll(numbers.Select(number => changeAsync(tx, number))));
        }
    }

    /// <summary>Runs some work, and waits until it has caused a number of calls of handlers.</summary>
    public async Task UntilHandledAsync(int calls, Func<Task> cause)
    {
        var handled = Tally.Expect(calls);
        await cause();
        await (Memory?.WaitUntilIdleAsync() ?? Task.CompletedTask);
        await handled.WaitAsync(_ended.Token);
    }

    /// <summary>Polls for a state that no handler reports.</summary>
    public async Task UntilAsync(Func<Task<bool>> isReachedAsync)
    {
        await (Memory?.WaitUntilIdleAsync() ?? Task.CompletedTask);
        while (!await isReachedAsync())
        {
            await Task.Delay(TimeSpan.FromMilliseconds(5), _ended.Token);
        }
    }

    /// <summary>Sends a GET request, or a POST request if it has a body. Returns the body of a successful response.</summary>
    public async Task<string> SendAsync(string path, object? body = null, string? idempotencyKey = null)
    {
        using var request = new HttpRequestMessage(HttpMethod.Get, _app!.Urls.Single() + path);
        if (body is not null)
        {
            request.Method = HttpMethod.Post;
            request.Content = JsonContent.Create(body);
        }

        if (idempotencyKey is not null)
        {
            request.Headers.Add("Idempotency-Key", idempotencyKey);
        }

        using var response = await _http.SendAsync(request, _ended.Token);
        var text = await response.Content.ReadAsStringAsync(_ended.Token);
        return response.IsSuccessStatusCode ? text : throw new InvalidOperationException($"{path} returned {response.StatusCode}: {text}");
    }

    /// <summary>Calls the API of the page for operators.</summary>
    public async Task<JsonElement> CallPageAsync(string path, object? body = null)
        => JsonElement.Parse(await SendAsync($"/operations/api/{path}", body));

    /// <summary>Measures a query of the page for operators, whose list must not be empty.</summary>
    public Task MeasurePageAsync(string path, string list = "items") => meter.RepeatAsync(async () =>
    {
        var page = await CallPageAsync(path);
        Check(page.GetProperty(list).GetArrayLength() > 0);
    });

    public async ValueTask DisposeAsync()
    {
        await _ended.CancelAsync();
        await StopAsync();
        _http.Dispose();
        _ended.Dispose();
    }
}
