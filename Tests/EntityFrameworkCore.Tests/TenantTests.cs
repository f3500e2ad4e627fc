using AspireRedis.Testing;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using MovedApp;
using Npgsql;
using static AspireRedis.EntityFrameworkCore.Tests.Support.TenantService;

namespace AspireRedis.EntityFrameworkCore.Tests;

/// <summary>Runs two instances of the <see cref="TenantService"/>.</summary>
public sealed class TenantTests(PostgresFixture postgres, RedisFixture redis)
    : IClassFixture<PostgresFixture>, IClassFixture<RedisFixture>, IDisposable
{
    private const int Events = 1000;
    private const int Tenants = 20;

    private static readonly string[] s_stages = ["event", "request", "step", "timer"];

    private readonly string _connection = $"{postgres.ConnectionString};Database=test_{Guid.NewGuid():N};Maximum Pool Size=16";

    [ProgramFact(RequiredProgram.PostgreSql)]
    public async Task Each_row_has_its_tenant_in_memory()
    {
        await RequestAllAsync();
        var memory = new InMemoryRedis(TimeProvider.System);
        using var first = await StartAsync();
        using var second = await StartAsync();

        await AssertAllRowsAsync();

        await Task.WhenAll(first.StopAsync(), second.StopAsync());
        Assert.Empty(memory.DeadLetters());

        async Task<IHost> StartAsync()
        {
            var builder = TestHost.CreateBuilder();
            Add(builder.Services, _connection);
            builder.Services.UseInMemoryRedis(memory);
            return await TestHost.BuildAndStartAsync(builder);
        }
    }

    [ProgramFact(RequiredProgram.PostgreSql)]
    [Trait("Speed", "Long")]
    public async Task Each_row_has_its_tenant_although_an_instance_is_killed()
    {
        await RequestAllAsync();
        await using var survivor = Start();
        await using (var victim = Start())
        {
            await victim.WaitForOutputAsync("needs a retry", TimeSpan.FromMinutes(2));
            await UntilStepsAsync(1);
        }

        Assert.InRange(await CountStepsAsync(), 1, Events - 1);
        await using var successor = Start();

        await AssertAllRowsAsync();

        ServiceProcess Start() => Worker.Start(new Dictionary<string, string?>
        {
            ["ConnectionStrings__redis"] = redis.ConnectionString,
            ["ConnectionStrings__tenants"] = _connection,
        });
    }

    public void Dispose()
    {
        // PostgreSQL stops only after all clients have disconnected.
        using var pooled = new NpgsqlConnection(_connection);
        NpgsqlConnection.ClearPool(pooled);
    }

    private static Caller CallerOf(int number) => new($"tenant-{number % Tenants}", $"user-{number}");

    private StageDb Open() => new(new DbContextOptionsBuilder<StageDb>().UseNpgsql(_connection).Options);

    /// <summary>Fills the outbox from a host that never starts, so that the relay of another host publishes the events.</summary>
    private async Task RequestAllAsync()
    {
        var builder = TestHost.CreateBuilder();
        AddPublisher(builder.Services, _connection).Services.UseInMemoryRedis();
        using var host = builder.Build();
        await using var scope = host.Services.CreateAsyncScope();
        var db = scope.ServiceProvider.GetRequiredService<StageDb>();
        await db.Database.EnsureCreatedAsync();
        for (var number = 0; number < Events; number++)
        {
            Caller.Current = CallerOf(number);
            db.AddRow("request", number);
            db.Publish(new Requested(number));
        }

        await db.SaveChangesAsync();
    }

    private async Task<int> CountStepsAsync()
    {
        await using var db = Open();
        return await db.Rows.IgnoreQueryFilters().CountAsync(row => row.Stage.StartsWith("step"));
    }

    private Task UntilStepsAsync(int count)
        => Eventually.TrueAsync(async () => await CountStepsAsync() >= count, $"{count} steps have run", TimeSpan.FromMinutes(4));

    private async Task AssertAllRowsAsync()
    {
        await UntilStepsAsync(Events);
        foreach (var numbers in Enumerable.Range(0, Events).GroupBy(number => CallerOf(number).Tenant))
        {
            Caller.Current = new Caller(numbers.Key, User: null);
            await using var db = Open();
            var rows = await db.Rows.OrderBy(row => row.Number).ThenBy(row => row.Stage).ToListAsync();
            var expected = numbers.SelectMany(number => s_stages.Select(stage => (number, stage, CallerOf(number).User)));
            Assert.Equal(expected, rows.Select(row => (row.Number, row.Stage, row.User)));
        }
    }
}
