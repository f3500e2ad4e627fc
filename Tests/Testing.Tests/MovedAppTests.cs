using System.Net;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Mvc.Testing;
using Microsoft.AspNetCore.TestHost;
using Microsoft.EntityFrameworkCore;
using Microsoft.EntityFrameworkCore.Infrastructure;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Logging;
using MovedApp;

namespace AspireRedis.Testing.Tests;

/// <summary>Tests the sample of docs/guides/move-an-application.md with SQLite, and without Redis.</summary>
public sealed class MovedAppTests : IDisposable
{
    private readonly TemporaryDirectory _directory = new();
    private readonly WebApplicationFactory<OrdersDb> _factory = new();
    private WebApplicationFactory<OrdersDb> _app = null!;

    private InMemoryRedis Redis => _app.Services.GetRequiredService<InMemoryRedis>();

    [Fact]
    public async Task Existing_handlers_take_effect_once_and_the_job_cancels_each_order_once()
    {
        Start();
        using var http = await SignInAsync("north", "ann");
        Redis.DeliverEventsTwice = true;

        var responses = await Task.WhenAll(Enumerable.Range(0, 8).Select(_ => http.PostAsync("/orders?quantity=2", content: null)));
        await Redis.AdvanceAsync(TimeSpan.FromMinutes(20));

        Assert.All(responses, response => response.EnsureSuccessStatusCode());
        Assert.Equal("84", await http.GetStringAsync("/stock"));
        Assert.Equal(Enumerable.Range(1, 8), Redis.Published<OrderCancelled>().Select(cancelled => cancelled.OrderId).Order());
        Assert.Empty(Redis.DeadLetters());
    }

    [Fact]
    public async Task Tenant_and_user_pass_from_the_sign_in_through_events_a_timer_and_a_saga()
    {
        Start();
        using var north = await SignInAsync("north", "ann");
        using var south = await SignInAsync("south", "bob");

        await north.PostAsync("/orders?quantity=2", content: null);
        await south.PostAsync("/orders?quantity=5", content: null);
        await Redis.AdvanceAsync(TimeSpan.FromMinutes(20));

        foreach (var (http, user, quantity) in new[] { (north, "ann", 2), (south, "bob", 5) })
        {
            var purchase = Assert.Single((await http.GetFromJsonAsync<Purchase[]>("/purchases"))!);
            var audit = await http.GetFromJsonAsync<string[]>("/audit");
            Assert.Equal((user, quantity), (purchase.CausedBy, purchase.Quantity));
            Assert.Equal(100 - quantity, await http.GetFromJsonAsync<int>("/stock"));
            Assert.Equal(["OrderCancelled by a job", $"OrderPlaced by {user}", $"StockTaken by {user}"], audit!.Order());
        }
    }

    [Fact]
    public async Task Without_a_tenant_an_event_is_a_dead_letter_and_a_saga_is_stuck()
    {
        Start();

        await _app.Services.GetRequiredService<IRedisStore>().WriteAsync(tx =>
        {
            tx.Publish(new RestockDue(Guid.NewGuid(), 1));
            tx.Start("7", new Restock(1));
        });
        await Redis.WaitUntilIdleAsync();

        var saga = await _app.Services.GetRequiredService<ISagas>().GetAsync<Restock>("7");
        Assert.Contains("has no tenant", Assert.Single(Redis.DeadLetters()).Reason);
        Assert.Equal(SagaStatus.Stuck, saga!.Status);
        Assert.Contains("has no tenant", saga.Error);
    }

    [Fact]
    public async Task Bus_of_another_module_fails_the_request_and_raises_an_alarm()
    {
        Start(services => services.AddScoped<IEventBus<OrdersDb>, WrongBus<StockDb>>());
        using var http = await SignInAsync("north", "ann");

        var failure = await Assert.ThrowsAsync<InvalidOperationException>(() => http.PostAsync("/orders?quantity=2", content: null));

        Assert.Contains("StockDb has an unsaved event", failure.Message);
        var alarm = await Assert.ThrowsAsync<InvalidOperationException>(() => Redis.WaitUntilIdleAsync());
        Assert.Matches("OrdersDb saved data, but StockDb .* bus of its own", alarm.Message);
        Assert.Equal("Degraded", await http.GetStringAsync("/health"));
    }

    [Fact]
    public async Task Request_that_reports_a_failure_raises_no_alarm()
    {
        Start(services => services.AddHttpContextAccessor().AddScoped<IEventBus<OrdersDb>>(provider =>
        {
            provider.GetRequiredService<IHttpContextAccessor>().HttpContext!.Response.StatusCode = StatusCodes.Status409Conflict;
            return new WrongBus<StockDb>(provider.GetRequiredService<IEventBus<StockDb>>());
        }));
        using var http = await SignInAsync("north", "ann");

        using var response = await http.PostAsync("/orders?quantity=2", content: null);

        await Redis.WaitUntilIdleAsync();
        Assert.Equal(HttpStatusCode.Conflict, response.StatusCode);
        Assert.Equal("Healthy", await http.GetStringAsync("/health"));
    }

    [Fact]
    public async Task Handler_with_the_bus_of_another_module_commits_nothing_and_names_both_contexts()
    {
        Start(services => services
            .AddScoped<IEventBus<StockDb>, WrongBus<OrdersDb>>()
            .Configure<ConsumerGroupOptions>("stock", group => group.MaxDeliveries = 1));
        using var http = await SignInAsync("north", "ann");

        await http.PostAsync("/orders?quantity=2", content: null);
        var refusal = await Assert.ThrowsAsync<InvalidOperationException>(() => Redis.WaitUntilIdleAsync());

        Assert.Matches("OrdersDb.*StockDb", refusal.Message);
        Assert.Matches("OrdersDb.*StockDb", Assert.Single(Redis.DeadLetters()).Reason);
        Assert.Equal("100", await http.GetStringAsync("/stock"));
    }

    [Fact]
    public async Task Context_whose_database_a_test_has_replaced_keeps_its_outbox()
    {
        var file = Path.Combine(_directory.Path, "replaced.db");
        Start(services =>
        {
            #region replace-database
            services.RemoveAll<IDbContextOptionsConfiguration<OrdersDb>>();
            services.AddDbContext<OrdersDb>(options => options.UseSqlite($"Data Source={file};Pooling=false"));
            #endregion
        });
        using var http = await SignInAsync("north", "ann");

        await http.PostAsync("/orders?quantity=2", content: null);
        await Redis.WaitUntilIdleAsync();

        Assert.Equal("98", await http.GetStringAsync("/stock"));
        Assert.Equal((true, false), (File.Exists(file), File.Exists(Path.Combine(_directory.Path, "orders.db"))));
    }

    public void Dispose()
    {
        _app.Dispose();
        _factory.Dispose();
        _directory.Dispose();
    }

    private void Start(Action<IServiceCollection>? change = null)
    {
        _app = _factory.WithWebHostBuilder(host => host
            .UseSetting("ConnectionStrings:orders", $"Data Source={Path.Combine(_directory.Path, "orders.db")};Pooling=false")
            .UseSetting("ConnectionStrings:stock", $"Data Source={Path.Combine(_directory.Path, "stock.db")};Pooling=false")
            .ConfigureTestServices(services =>
            {
                services.UseInMemoryRedis().AddLogging(logging => logging.ClearProviders()).AddSingleton<TimeProvider>(new TestClock());
                change?.Invoke(services);
            }));
    }

    private async Task<HttpClient> SignInAsync(string tenant, string user)
    {
        var http = _app.CreateClient();
        (await http.PostAsync($"/sign-in?tenant={tenant}&user={user}", content: null)).EnsureSuccessStatusCode();
        return http;
    }

    private sealed class WrongBus<TDb>(IEventBus<TDb> other) : IEventBus<OrdersDb>, IEventBus<StockDb>
    {
        public Task PublishAsync(IntegrationEvent message) => other.PublishAsync(message);
    }
}
