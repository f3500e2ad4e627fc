using System.Collections.Concurrent;
using System.Data.Common;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.EntityFrameworkCore.Diagnostics;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.EntityFrameworkCore.Tests;

/// <summary>Tests that an idempotent request uses only the store that its endpoint names, in a service with two inboxes.</summary>
[Trait("Speed", "Fast")]
public sealed class RequestStoreTests : IAsyncLifetime
{
    private readonly TestDatabase _ledger = TestDatabase.Sqlite();
    private readonly TestDatabase _archive = TestDatabase.Sqlite();
    private readonly InboxCommands _commands = new();
    private SalesService _service = null!;

    public ValueTask InitializeAsync() => ValueTask.CompletedTask;

    public async ValueTask DisposeAsync()
    {
        await _service.DisposeAsync();
        _ledger.Dispose();
        _archive.Dispose();
    }

    [Theory]
    [InlineData("Redis")]
    [InlineData("Ledger")]
    [InlineData("Archive")]
    public async Task Request_uses_no_inbox_but_its_own(string store)
    {
        await StartAsync(RequireKeyIn(store));

        _service.Endpoint = (request, _) => throw new IOException($"The first attempt of {request.Id} fails.");
        Assert.Equal(500, (await _service.PostAsync()).Status);
        _service.Endpoint = (request, _) => CommitInAsync(store, request);
        Assert.Equal(new Reply(200, store), await _service.PostAsync());
        Assert.Equal(new Reply(200, store), await _service.PostAsync("new"));
        _service.Endpoint = (_, _) => Task.FromResult(Results.NotFound());
        Assert.Equal(404, (await _service.PostAsync("refused")).Status);

        string[] expected = store == "Redis" ? [] : [store];
        Assert.Equal(expected, _commands.Contexts.Distinct());
    }

    [Theory]
    [InlineData("Redis", "Ledger", ".RequireIdempotencyKey<Ledger>()")]
    [InlineData("Archive", "Ledger", "[RequireIdempotencyKey(Database = typeof(Ledger))]")]
    [InlineData("Ledger", "Archive", ".RequireIdempotencyKey<Archive>()")]
    [InlineData("Ledger", "Redis", ".RequireIdempotencyKey()")]
    [InlineData("Billing", "Ledger", "AddOutboxAndInbox<Billing>")]
    [InlineData("Ledger", "Billing", "AddOutboxAndInbox<Billing>")]
    public async Task Commit_in_another_store_throws_before_it_writes_and_names_the_line(string named, string used, string line)
    {
        await StartAsync(RequireKeyIn(named));
        var hasRun = false;
        _service.Endpoint = (request, _) => CommitInAsync(used, request, () => hasRun = true);

        Assert.Equal(500, (await _service.PostAsync()).Status);

        Assert.Contains(line, _service.LastError, StringComparison.Ordinal);
        Assert.False(hasRun);
    }

    [Fact]
    public async Task Attribute_names_the_store_too()
    {
        await StartAsync((endpoint, _) => endpoint.WithMetadata(new RequireIdempotencyKeyAttribute { Database = typeof(Ledger) }));

        var reply = await _service.PostAsync($"{Guid.NewGuid()}");

        Assert.Equal(new Reply(201, SalesService.BodyOf(Assert.Single(await _service.SalesAsync()))), reply);
    }

    private static Action<RouteHandlerBuilder, Action<IdempotencyOptions>> RequireKeyIn(string store) => store switch
    {
        "Ledger" => (endpoint, configure) => endpoint.RequireIdempotencyKey<Ledger>(configure),
        "Archive" => (endpoint, configure) => ((IEndpointConventionBuilder)endpoint).RequireIdempotencyKey<Archive>(configure),
        "Billing" => (endpoint, configure) => endpoint.RequireIdempotencyKey<Billing>(configure),
        _ => SalesService.InRedis,
    };

    private async Task<IResult> CommitInAsync(string store, IIdempotentRequest request, Action? onRun = null)
    {
        if (store == "Redis")
        {
            return await request.CommitAsync(_ => RunAsync());
        }

        await using var scope = _service.Services.CreateAsyncScope();
        var type = new[] { typeof(Ledger), typeof(Archive), typeof(Billing) }.Single(context => context.Name == store);
        return await request.CommitAsync((DbContext)scope.ServiceProvider.GetRequiredService(type), RunAsync);

        Task<string> RunAsync()
        {
            onRun?.Invoke();
            return Task.FromResult(store);
        }
    }

    private async Task StartAsync(Action<RouteHandlerBuilder, Action<IdempotencyOptions>> requireKey)
    {
        var archiveOptions = new DbContextOptionsBuilder<Archive>();
        _archive.Use(archiveOptions);
        await using (var archive = new Archive(archiveOptions.Options))
        {
            await archive.Database.EnsureCreatedAsync();
        }

        _service = new SalesService
        {
            RequireKey = requireKey,
            AddInboxes = redis => redis.AddOutboxAndInbox<Ledger>("sales").AddOutboxAndInbox<Archive>("archive").Services
                .AddDbContext<Archive>(options => _archive.Use(options.AddInterceptors(_commands)))
                .AddDbContext<Billing>(_ledger.Use),
        };
        await _service.StartAsync(options => _ledger.Use(options.AddInterceptors(_commands)));
    }

    /// <summary>Lists the context of each command that reads or writes the rows of an inbox.</summary>
    private sealed class InboxCommands : DbCommandInterceptor
    {
        public ConcurrentQueue<string> Contexts { get; } = [];

        public override DbCommand CommandInitialized(CommandEndEventData eventData, DbCommand result)
        {
            if (eventData.CommandSource != CommandSource.Migrations && result.CommandText.Contains("redis_inbox", StringComparison.Ordinal))
            {
                Contexts.Enqueue(eventData.Context!.GetType().Name);
            }

            return result;
        }
    }
}
