using System.Net;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.EntityFrameworkCore;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Testing.Tests;

/// <summary>Tests the responses of Kestrel to requests that publish through a SQL outbox.</summary>
public sealed class UnsavedEventTests : IAsyncLifetime
{
    private readonly TemporaryDirectory _directory = new();
    private readonly InMemoryRedis _redis = new(new TestClock());
    private readonly LogLines _log = new();
    private readonly HttpClient _http = new();
    private WebApplication _app = null!;

    [Theory]
    [InlineData("/empty")]
    [InlineData("/text")]
    [InlineData("/json")]
    [InlineData("/redirect")]
    [InlineData("/own-context")]
    [InlineData("/idempotent")]
    public async Task Request_with_an_unsaved_event_answers_500_each_time(string path)
    {
        var first = await PostAsync(path);
        var second = await PostAsync(path);

        Assert.Equal((HttpStatusCode.InternalServerError, ""), first);
        Assert.Equal(first, second);
        Assert.Contains(_log.Lines, line => line.Level == LogLevel.Error && $"{line.Exception}".Contains("Call SaveChanges on that context"));
        await _redis.WaitUntilIdleAsync();
        Assert.Empty(_redis.Published<Audited>());
    }

    [Fact]
    public async Task Request_that_has_saved_its_data_also_raises_an_alarm()
    {
        Assert.Equal((HttpStatusCode.InternalServerError, ""), await PostAsync("/after-save"));

        var alarm = await Assert.ThrowsAsync<InvalidOperationException>(() => _redis.WaitUntilIdleAsync());
        Assert.Contains("Events were lost", alarm.Message);
    }

    [Theory]
    [InlineData("/saved", HttpStatusCode.OK, 1)]
    [InlineData("/saved-by-filter", HttpStatusCode.OK, 1)]
    [InlineData("/withdrawn", HttpStatusCode.OK, 0)]
    [InlineData("/cleared", HttpStatusCode.OK, 0)]
    [InlineData("/rolled-back", HttpStatusCode.OK, 0)]
    [InlineData("/refused", HttpStatusCode.Conflict, 0)]
    public async Task Request_that_saves_or_abandons_its_event_keeps_its_response(string path, HttpStatusCode status, int events)
    {
        Assert.Equal((status, "done"), await PostAsync(path));

        await _redis.WaitUntilIdleAsync();
        Assert.Equal(events, _redis.Published<Audited>().Count);
    }

    public async ValueTask InitializeAsync()
    {
        var builder = TestHost.CreateWebBuilder();
        builder.Logging.AddProvider(_log);
        builder.Services.AddDbContextFactory<Sales>(
            options => options.UseSqlite($"Data Source={Path.Combine(_directory.Path, "sales.db")};Pooling=false"));
        builder.AddRedisCoordination().AddOutboxAndInbox<Sales>("sales");
        builder.Services.UseInMemoryRedis(_redis);
        _app = builder.Build();
        MapFaultyEndpoints();
        MapCorrectEndpoints();
        await using (var sales = _app.Services.GetRequiredService<IDbContextFactory<Sales>>().CreateDbContext())
        {
            await sales.Database.EnsureCreatedAsync();
        }

        await _app.StartAsync();
        _http.BaseAddress = new Uri(_app.Urls.Single());
        _http.DefaultRequestHeaders.Add("Idempotency-Key", Guid.NewGuid().ToString());
    }

    public async ValueTask DisposeAsync()
    {
        await _app.StopAsync();
        await _app.DisposeAsync();
        _http.Dispose();
        _directory.Dispose();
    }

    private static T Publish<T>(Sales sales, T response)
    {
        sales.Publish(new Audited("sold"), isRepeatable: true);
        return response;
    }

    private void MapFaultyEndpoints()
    {
        _app.MapPost("/empty", (Sales sales) => Publish(sales, Results.NoContent()));
        _app.MapPost("/text", (Sales sales) => Publish(sales, "done"));
        _app.MapPost("/json", (Sales sales) => Publish(sales, new Audited("done")));
        _app.MapPost("/redirect", (Sales sales) => Publish(sales, Results.Redirect("/other")));
        _app.MapPost("/idempotent", (Sales sales) => Publish(sales, "done")).RequireIdempotencyKey();
        _app.MapPost("/own-context", (IDbContextFactory<Sales> factory) =>
        {
            using var sales = factory.CreateDbContext();
            return Publish(sales, "done");
        });
        _app.MapPost("/after-save", async (Sales sales) =>
        {
            sales.Add(new Sale(Guid.NewGuid()));
            await sales.SaveChangesAsync();
            return Publish(sales, "done");
        });
    }

    private void MapCorrectEndpoints()
    {
        _app.MapPost("/refused", (Sales sales) => Publish(sales, Results.Text("done", statusCode: 409)));
        _app.MapPost("/saved-by-filter", (Sales sales) => Publish(sales, "done")).AddEndpointFilter(async (context, next) =>
        {
            var response = await next(context);
            await context.GetArgument<Sales>(0).SaveChangesAsync();
            return response;
        });
        MapAfterPublish("/saved", sales => sales.SaveChanges());
        MapAfterPublish("/cleared", sales => sales.ChangeTracker.Clear());
        MapAfterPublish("/withdrawn", sales =>
        {
            sales.ChangeTracker.Clear();
            sales.Add(new Sale(Guid.NewGuid()));
            sales.SaveChanges();
        });
        _app.MapPost("/rolled-back", (Sales sales) =>
        {
            using var transaction = sales.Database.BeginTransaction();
            return Publish(sales, "done");
        });

        void MapAfterPublish(string path, Action<Sales> finish) => _app.MapPost(path, (Sales sales) =>
        {
            var response = Publish(sales, "done");
            finish(sales);
            return response;
        });
    }

    private async Task<(HttpStatusCode, string)> PostAsync(string path)
    {
        using var response = await _http.PostAsync(path, content: null);
        return (response.StatusCode, await response.Content.ReadAsStringAsync());
    }

    public sealed record Sale(Guid Id);

    public sealed class Sales(DbContextOptions<Sales> options) : DbContext(options)
    {
        public DbSet<Sale> All => Set<Sale>();

        protected override void OnModelCreating(ModelBuilder modelBuilder) => modelBuilder.AddOutboxAndInbox();
    }
}
