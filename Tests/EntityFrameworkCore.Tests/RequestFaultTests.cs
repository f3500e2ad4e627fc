using System.Data;
using System.Text.RegularExpressions;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;
using Npgsql;
using StackExchange.Redis;

namespace AspireRedis.EntityFrameworkCore.Tests;

/// <summary>Tests requests that end in PostgreSQL while their instance or Redis fails.</summary>
public sealed partial class RequestFaultTests(PostgresFixture postgres) : IClassFixture<PostgresFixture>
{
    private static readonly TimeSpan s_bound = TimeSpan.FromMinutes(2);

    private readonly string _database = $"{postgres.ConnectionString};Database=sales_{Guid.NewGuid():N};Pooling=false";

    [ProgramTheory(RequiredProgram.PostgreSql)]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Request_takes_effect_once_after_a_kill_at_each_step(bool losesRedis)
    {
        await using var servers = await OwnServers.StartAsync();
        await using var survivor = await StartAsync(servers);
        await using var killed = Worker.Start(new Dictionary<string, string?>
        {
            ["ConnectionStrings__redis"] = servers.ConnectionString,
            ["ConnectionStrings__sales"] = _database,
        });
        await killed.WaitForOutputAsync(" now.", s_bound);
        var url = Address().Match(killed.Output).Value;
        var unanswered = SalesService.Steps.Select(step => SalesService.PostAsync(url, step, step)).ToList();
        await Task.WhenAll(SalesService.Steps.Select(step => killed.WaitForOutputAsync($"Hangs at {step}.", s_bound)));

        killed.Kill();
        await Task.WhenAll(unanswered.Select(reply => Assert.ThrowsAsync<HttpRequestException>(() => reply)));
        var earlierEvents = 0L;
        if (losesRedis)
        {
            earlierEvents = await CountEventsAsync(servers, survivor);
            await servers.Redis.FlushAsync();
        }

        var replies = await Task.WhenAll(SalesService.Steps.Select(step => RepeatAsync(survivor, step, step)));

        var sales = await survivor.SalesAsync();
        var expected = SalesService.Steps.Select(step => new Reply(
            201, SalesService.BodyOf(sales.Single(sale => sale.Key == step)), IsReplayed: step is "committed" or "answering"));
        Assert.Equal(expected, replies);
        Assert.Equal(SalesService.Steps.Length, earlierEvents + await CountEventsAsync(servers, survivor));
    }

    [ProgramFact(RequiredProgram.PostgreSql)]
    public async Task Request_is_answered_and_takes_effect_once_if_Redis_dies_at_its_commit()
    {
        await using var servers = await OwnServers.StartAsync();
        await using var service = await StartAsync(servers);
        service.AtStep = (step, _) =>
        {
            if (step == "committing")
            {
                servers.Server.Kill();
            }

            return Task.CompletedTask;
        };

        var reply = await service.PostAsync();
        await servers.Server.StartAsync();

        Assert.Equal(reply.Replayed, await RepeatAsync(service, "key", "chair"));
        Assert.Equal(new Reply(201, SalesService.BodyOf(Assert.Single(await service.SalesAsync()))), reply);
        Assert.Equal(1, await CountEventsAsync(servers, service));
    }

    [ProgramFact(RequiredProgram.PostgreSql)]
    public async Task Simultaneous_duplicates_on_two_instances_make_one_sale()
    {
        await using var servers = await OwnServers.StartAsync();
        await using var first = await StartAsync(servers);
        await using var second = await StartAsync(servers);
        SalesService[] instances = [first, second];

        var replies = await Task.WhenAll(Enumerable.Range(0, 20).Select(i => RepeatAsync(instances[i % 2], "key", "chair")));

        var sale = new Reply(201, SalesService.BodyOf(Assert.Single(await first.SalesAsync())));
        Assert.Equal([sale, .. Enumerable.Repeat(sale.Replayed, 19)], replies.OrderBy(reply => reply.IsReplayed));
        Assert.Equal(1, await CountEventsAsync(servers, first));
    }

    [ProgramFact(RequiredProgram.PostgreSql)]
    public async Task Duplicates_whose_transactions_overlap_after_a_lost_Redis_make_one_sale()
    {
        await using var servers = await OwnServers.StartAsync();
        await using var first = await StartAsync(servers);
        await using var second = await StartAsync(servers);
        Task<Reply>? duplicate = null;
        first.AtStep = async (step, sku) =>
        {
            if (step == "committing")
            {
                await servers.Redis.FlushAsync();
                duplicate = RepeatAsync(second, "key", sku);
                await Eventually.TrueAsync(IsBlockedAsync, "the duplicate waits for the row in the inbox");
            }
        };

        var reply = await first.PostAsync();

        Assert.Equal(new Reply(201, SalesService.BodyOf(Assert.Single(await first.SalesAsync()))), reply);
        Assert.Equal(reply.Replayed, await duplicate!);
        Assert.Equal(1, await CountEventsAsync(servers, first));

        async Task<bool> IsBlockedAsync() => await postgres.ExecuteAsync("postgres", "SELECT count(*) FROM pg_locks WHERE NOT granted") is 1L;
    }

    [ProgramFact(RequiredProgram.PostgreSql)]
    public async Task Attempt_that_has_lost_its_claim_neither_reopens_a_key_nor_stores_a_refusal()
    {
        await using var servers = await OwnServers.StartAsync();
        await using var refusing = await StartAsync(servers);
        await using var late = await StartAsync(servers);
        await using var redis = await ConnectionMultiplexer.ConnectAsync(await servers.Redis.DirectConnectionStringAsync());
        Task<Reply>? refusal = null;
        refusing.Endpoint = (_, _) => Task.FromResult(Results.Text("sold out", statusCode: 409));
        late.Faults.BeforeConnect = async () =>
        {
            if (refusal is null && await DeleteClaimAsync())
            {
                refusal = refusing.PostAsync();
            }

            await (refusal ?? Task.CompletedTask);
        };

        Assert.Equal(503, (await late.PostAsync()).Status);
        Assert.Equal(new Reply(409, "sold out"), await refusal!);
        Assert.Empty(await late.SalesAsync());

        // The next holder of this claim could commit in SQL at any moment.
        refusing.Endpoint = async (_, _) => Results.Conflict(await DeleteClaimAsync());
        Assert.Equal(503, (await refusing.PostAsync("other")).Status);

        async Task<bool> DeleteClaimAsync()
        {
            var claims = await redis.GetServers().Single().KeysAsync(pattern: "idempotency:*:claim").ToArrayAsync();
            return claims.Length > 0 && await redis.GetDatabase().KeyDeleteAsync(claims) > 0;
        }
    }

    [ProgramFact(RequiredProgram.PostgreSql)]
    public async Task Request_with_endless_conflicts_gets_503_and_can_be_repeated()
    {
        await using var service = new SalesService();
        await service.StartAsync(options => options.UseNpgsql(_database));
        await service.PostAsync("first");
        var conflicts = 8;
        service.Endpoint = async (request, ledger) => await request.CommitAsync(ledger, async () =>
        {
            await ledger.Notes.CountAsync();
            if (conflicts-- > 0)
            {
                await postgres.ExecuteAsync(ledger.Database.GetDbConnection().Database, """UPDATE "Notes" SET "Number" = 1""");
            }

            return await ledger.Notes.ExecuteUpdateAsync(set => set.SetProperty(note => note.Number, note => note.Number + 10));
        });

        Assert.Equal(503, (await service.PostAsync()).Status);
        Assert.Equal(new Reply(200, "1"), await service.PostAsync());
        Assert.Equal(11, Assert.Single(await service.SalesAsync()).Number);
    }

    [ProgramFact(RequiredProgram.PostgreSql)]
    public async Task Two_serializable_requests_book_one_room_once()
    {
        await using var service = new SalesService();
        await service.StartAsync(options => options.UseNpgsql(_database));
        var readers = 0;
        service.Endpoint = async (request, ledger)
            => await request.CommitAsync(ledger, () => BookAsync(ledger), IsolationLevel.Serializable);

        var replies = await Task.WhenAll(service.PostAsync("ann"), service.PostAsync("bob"));

        Assert.Equal([200, 409], replies.Select(reply => reply.Status).Order());
        Assert.Single(await service.SalesAsync());

        async Task<IResult> BookAsync(Ledger ledger)
        {
            var isTaken = await ledger.Notes.AnyAsync(note => note.Number == 7);
            Interlocked.Increment(ref readers);
            await Eventually.TrueAsync(() => Volatile.Read(ref readers) >= 2, "both requests have read");
            if (isTaken)
            {
                return Results.Conflict();
            }

            ledger.Add(new Note { Number = 7 });
            return Results.Ok();
        }
    }

    [ProgramFact(RequiredProgram.PostgreSql)]
    public async Task Pooled_context_that_the_release_check_has_used_holds_no_connection_after_a_query()
    {
        await using var servers = await OwnServers.StartAsync();
        await using var service = await StartAsync(servers);
        var factory = service.Services.GetRequiredService<IDbContextFactory<Ledger>>();
        var ledgers = Enumerable.Range(0, 8).Select(_ => factory.CreateDbContext()).ToList();

        foreach (var ledger in ledgers)
        {
            await using var disposal = ledger;
            await ledger.Notes.AnyAsync();
            Assert.Equal(ConnectionState.Closed, ledger.Database.GetDbConnection().State);
        }
    }

    [ProgramTheory(RequiredProgram.PostgreSql)]
    [InlineData("nobody")]
    [InlineData("endpoint")]
    [InlineData("middleware")]
    public async Task Sixty_refused_clients_get_their_404_from_a_pool_of_twenty(string opener)
    {
        const int PoolSize = 20;
        var pooled = $"{_database};Pooling=true;Maximum Pool Size={PoolSize}";
        var holders = 0;
        var service = new SalesService
        {
            Prepare = http => opener == "middleware" ? HoldAsync(http.RequestServices.GetRequiredService<Ledger>()) : Task.CompletedTask,
            Endpoint = async (_, ledger) =>
            {
                await (opener == "endpoint" ? HoldAsync(ledger) : Task.CompletedTask);
                return await ledger.Notes.AnyAsync() ? Results.Ok() : Results.NotFound();
            },
        };
        await service.StartAsync(options => options.UseNpgsql(pooled));

        var replies = await Task.WhenAll(Enumerable.Range(0, 60).Select(client => service.PostAsync($"key-{client}")));

        await service.DisposeAsync();
        await using var connection = new NpgsqlConnection(pooled);
        NpgsqlConnection.ClearPool(connection);
        Assert.All(replies, reply => Assert.Equal(404, reply.Status));

        async Task HoldAsync(Ledger ledger)
        {
            await ledger.Database.OpenConnectionAsync();
            await ledger.Database.ExecuteSqlRawAsync("SET app.tenant = 'a;b'");
            Interlocked.Increment(ref holders);
            await Eventually.TrueAsync(() => Volatile.Read(ref holders) >= PoolSize, "requests hold all connections");
        }
    }

    /// <summary>Repeats a request as a client does, until it gets a final answer.</summary>
    private static async Task<Reply> RepeatAsync(SalesService service, string key, string sku)
    {
        Reply reply = null!;
        await Eventually.TrueAsync(
            async () =>
            {
                reply = await service.PostAsync(key, sku);
                return reply.Status is not (409 or >= 500);
            },
            "the request is answered",
            s_bound);
        return reply;
    }

    private static async Task<long> CountEventsAsync(OwnServers servers, SalesService service)
    {
        await Eventually.TrueAsync(async () => await service.ReadAsync(ledger => ledger.Outbox) is [], "the outbox is empty", s_bound);
        await using var redis = await ConnectionMultiplexer.ConnectAsync(await servers.Redis.DirectConnectionStringAsync());
        return await redis.GetDatabase().StreamLengthAsync("events:sold:{default}");
    }

    [GeneratedRegex(@"http://\S+")]
    private static partial Regex Address();

    private async Task<SalesService> StartAsync(OwnServers servers)
    {
        var service = new SalesService { RedisConnection = servers.ConnectionString };
        await service.StartAsync(options => options.UseNpgsql(_database));
        return service;
    }
}
