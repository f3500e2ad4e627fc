using System.Collections.Concurrent;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.AspNetCore.Mvc.Testing;
using Microsoft.AspNetCore.TestHost;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using MovedApp;

namespace AspireRedis.Testing.Tests;

/// <summary>Tests the code for modules in docs/guides/move-an-application.md, by adding two modules to its sample.</summary>
public sealed class ModularMonolithTests
{
    [Fact]
    public async Task Scanned_handlers_get_only_their_own_event_if_two_modules_use_one_class_name()
    {
        using var directory = new TemporaryDirectory();
        var calls = new ConcurrentQueue<string>();
        await using var factory = new WebApplicationFactory<OrdersDb>();
        await using var app = factory.WithWebHostBuilder(host => host
            .UseSetting("ConnectionStrings:orders", $"Data Source={Path.Combine(directory.Path, "orders.db")};Pooling=false")
            .UseSetting("ConnectionStrings:stock", $"Data Source={Path.Combine(directory.Path, "stock.db")};Pooling=false")
            .ConfigureTestServices(services => AddModules(services.AddSingleton(calls))));
        var events = app.Services.GetRequiredService<IEventPublisher>();

        Caller.Current = new Caller("north", "ann");
        await events.PublishAsync(new Users.Deleted());
        await events.PublishAsync(new Files.Deleted());
        await app.Services.GetRequiredService<InMemoryRedis>().WaitUntilIdleAsync();

        Assert.Equal(["cleanup: file", "cleanup: user", "farewell: user"], calls.Distinct().Order());
        var groups = app.Services.GetRequiredService<IConsumerGroups>();
        Assert.NotNull(await groups.DescribeAsync("events:users.deleted", "files"));
        Assert.NotNull(await groups.DescribeAsync("events:users.deleted", "farewell"));
    }

    private static void AddModules(IServiceCollection services)
    {
        var redis = services.AddRedisCoordinationCore();
        redis.AddHandlers<StockDb>("files", typeof(Files).GetNestedTypes());
        services.UseInMemoryRedis().AddLogging(logging => logging.ClearProviders());
    }

    private static class Users
    {
        [RedisName("users.deleted")]
        public sealed record Deleted : IntegrationEvent;
    }

    private static class Files
    {
        [RedisName("files.deleted")]
        public sealed record Deleted : IntegrationEvent;

        public sealed class Cleanup(ConcurrentQueue<string> calls)
            : IIntegrationEventHandler<Deleted>, IIntegrationEventHandler<Users.Deleted>
        {
            public Task Handle(Deleted message) => NoteAsync(calls, "cleanup: file");

            public Task Handle(Users.Deleted message) => NoteAsync(calls, "cleanup: user");
        }

        [Group("farewell")]
        public sealed class Farewell(ConcurrentQueue<string> calls) : IIntegrationEventHandler<Users.Deleted>
        {
            public Task Handle(Users.Deleted message) => NoteAsync(calls, "farewell: user");
        }

        private static Task NoteAsync(ConcurrentQueue<string> calls, string call)
        {
            calls.Enqueue(call);
            return Task.CompletedTask;
        }
    }
}
