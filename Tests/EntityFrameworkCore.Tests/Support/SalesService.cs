using System.Data.Common;
using System.Globalization;
using AspireRedis.Testing;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.EntityFrameworkCore.Diagnostics;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.EntityFrameworkCore.Tests.Support;

[RedisName("sold")]
public sealed record Sold(string Sku);

/// <summary>A response of a <see cref="SalesService"/>.</summary>
public sealed record Reply(int Status, string Body, bool IsReplayed = false)
{
    public Reply Replayed => this with { IsReplayed = true };
}

/// <summary>An instance of a web service whose idempotent endpoint ends in SQL. Each sale is a <see cref="Note"/>.</summary>
public sealed class SalesService : IAsyncDisposable
{
    /// <summary>The steps of a request, in their order.</summary>
    public static readonly string[] Steps = ["claimed", "saved", "committing", "committed", "answering"];

    private static readonly HttpClient s_http = new();

    private WebApplication _app = null!;
    private int _runs;

    /// <summary>Gets the Redis in memory, unless there is a <see cref="RedisConnection"/>.</summary>
    public InMemoryRedis Redis { get; init; } = new(new TestClock());

    public string? RedisConnection { get; init; }

    public Action<IdempotencyOptions>? ConfigureKey { get; init; }

    /// <summary>Gets the function that names the store of the endpoint; by default, that is the <see cref="Ledger"/>.</summary>
    public Action<RouteHandlerBuilder, Action<IdempotencyOptions>> RequireKey { get; init; }
        = (endpoint, configure) => endpoint.RequireIdempotencyKey<Ledger>(configure);

    /// <summary>Gets the function that adds the inboxes.</summary>
    public Action<RedisCoordinationBuilder> AddInboxes { get; init; } = redis => redis.AddOutboxAndInbox<Ledger>("sales");

    /// <summary>Gets the code of a middleware, which runs before the key is claimed.</summary>
    public Func<HttpContext, Task> Prepare { get; init; } = _ => Task.CompletedTask;

    /// <summary>Gets or sets the code of the endpoint; null to call <see cref="SellAsync"/>.</summary>
    public Func<IIdempotentRequest, Ledger, Task<IResult>>? Endpoint { get; set; }

    /// <summary>Gets or sets a function that gets each of the <see cref="Steps"/>, and the product of the request.</summary>
    public Func<string, string, Task> AtStep { get; set; } = (_, _) => Task.CompletedTask;

    public SqlFaults Faults { get; } = new();

    public LogLines Log { get; } = new();

    /// <summary>Gets the number of times that the endpoint has begun.</summary>
    public int Runs => _runs;

    public IServiceProvider Services => _app.Services;

    /// <summary>Gets the message of the last exception that has failed a request.</summary>
    public string LastError => Log.Lines.Last(line => line is { Level: LogLevel.Error, Exception: not null }).Exception!.Message;

    public string Url => _app.Urls.Single();

    /// <summary>Runs a process for the kill test. Each request hangs at the step whose name is its product.</summary>
    public static async Task RunAsync(string redis, string database)
    {
        await using var service = new SalesService { RedisConnection = redis, AtStep = HangAsync };
        await service.StartAsync(options => options.UseNpgsql(database));
        Console.WriteLine($"Listens at {service.Url} now.");
        await service._app.WaitForShutdownAsync();

        static async Task HangAsync(string step, string sku)
        {
            if (step == sku)
            {
                Console.WriteLine($"Hangs at {step}.");
                await Task.Delay(Timeout.Infinite);
            }
        }
    }

    public static async Task<Reply> PostAsync(string url, string? key, string sku, string caller = "ann")
    {
        using var request = new HttpRequestMessage(HttpMethod.Post, $"{url}/sales?sku={sku}");
        request.Headers.Add("Caller", caller);
        if (key is not null)
        {
            request.Headers.Add("Idempotency-Key", key);
        }

        using var response = await s_http.SendAsync(request);
        var body = await response.Content.ReadAsStringAsync();
        return new Reply((int)response.StatusCode, body, response.Headers.Contains("Idempotent-Replayed"));
    }

    /// <summary>A <see cref="RequireKey"/> for an endpoint that commits in Redis.</summary>
    public static void InRedis(RouteHandlerBuilder endpoint, Action<IdempotencyOptions> configure)
        => endpoint.RequireIdempotencyKey(configure);

    /// <summary>Returns the body of the response to a sale.</summary>
    public static string BodyOf(Note sale) => string.Create(
        CultureInfo.InvariantCulture, $$"""{"id":{{sale.Id}},"kind":"","key":"{{sale.Key}}","number":{{sale.Number}}}""");

    public Task<Reply> PostAsync(string? key = "key", string sku = "chair", string caller = "ann") => PostAsync(Url, key, sku, caller);

    public async Task StartAsync(Action<DbContextOptionsBuilder> useDatabase)
    {
        var builder = TestHost.CreateWebBuilder(RedisConnection);
        builder.Configuration["Redis:ApplicationName"] = "sales";
        builder.Logging.AddProvider(Log);
        builder.Services.AddPooledDbContextFactory<Ledger>(options =>
        {
            useDatabase(options);
            options.AddInterceptors(Faults, new CommitStep(this));
        });
        AddInboxes(builder.AddRedisCoordination());
        if (RedisConnection is null)
        {
            builder.Services.UseInMemoryRedis(Redis);
        }

        _app = builder.Build();
        _app.Use(async (http, next) =>
        {
            http.Response.OnStarting(() => AtStep("answering", $"{http.Request.Query["sku"]}"));
            await Prepare(http);
            await next(http);
        });
        RequireKey(_app.MapPost("/sales", RespondAsync), key =>
        {
            key.Caller = http => new($"{http.Request.Headers["Caller"]}");
            ConfigureKey?.Invoke(key);
        });
        await using (var ledger = Open())
        {
            await ledger.Database.EnsureCreatedAsync();
        }

        await _app.StartAsync();
    }

    public async Task<IResult> SellAsync(IIdempotentRequest request, Ledger ledger, string sku = "chair")
    {
        await AtStep("claimed", sku);
        var result = await request.CommitAsync(ledger, async () =>
        {
            var sale = new Note { Key = sku, Number = Random.Shared.NextInt64() };
            ledger.Add(sale);
            ledger.Publish(new Sold(sku));
            await ledger.SaveChangesAsync();
            await AtStep("saved", sku);
            return TypedResults.Created("/sales", sale);
        });
        await AtStep("committed", sku);
        return result;
    }

    public async Task<List<T>> ReadAsync<T>(Func<Ledger, IQueryable<T>> query)
    {
        await using var ledger = Open();
        return await query(ledger).ToListAsync();
    }

    public Task<List<Note>> SalesAsync() => ReadAsync(ledger => ledger.Notes.OrderBy(note => note.Id));

    public async ValueTask DisposeAsync()
    {
        await _app.StopAsync();
        await _app.DisposeAsync();
    }

    private Ledger Open() => _app.Services.GetRequiredService<IDbContextFactory<Ledger>>().CreateDbContext();

    private Task<IResult> RespondAsync(string sku, IIdempotentRequest request, Ledger ledger)
    {
        Interlocked.Increment(ref _runs);
        return Endpoint?.Invoke(request, ledger) ?? SellAsync(request, ledger, sku);
    }

    private sealed class CommitStep(SalesService service) : DbTransactionInterceptor
    {
        public override async ValueTask<InterceptionResult> TransactionCommittingAsync(
            DbTransaction transaction,
            TransactionEventData eventData,
            InterceptionResult result,
            CancellationToken cancellationToken = default)
        {
            if (eventData.Context!.ChangeTracker.Entries<Note>().FirstOrDefault() is { } sale)
            {
                await service.AtStep("committing", sale.Entity.Key);
            }

            return result;
        }
    }
}
