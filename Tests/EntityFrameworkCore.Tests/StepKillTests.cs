using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.EntityFrameworkCore.Tests;

public sealed class StepKillTests(PostgresFixture postgres, RedisFixture redis)
    : IClassFixture<PostgresFixture>, IClassFixture<RedisFixture>
{
    [ProgramFact(RequiredProgram.PostgreSql)]
    public async Task Kill_after_the_SQL_commit_of_a_step_repeats_no_row()
    {
        var connection = $"{postgres.ConnectionString};Database=steps;Pooling=false";
        await using var ledger = new Ledger(new DbContextOptionsBuilder<Ledger>().UseNpgsql(connection).Options);
        await ledger.Database.EnsureCreatedAsync();
        await using var deployment = await RedisDeployment.ConnectAsync(redis.ConnectionString);
        var services = new ServiceCollection().AddSingleton(deployment);
        services.AddRedisCoordinationCore().NamedAfterHost().AddSaga<Said>();
        await using var client = services.BuildServiceProvider();
        await client.GetRequiredService<IRedisStore>().WriteAsync(tx => tx.Start("7", new Said("")));

        await using var killed = StartWorker();
        await Eventually.TrueAsync(() => killed.HasExited, "the step has killed its process", TimeSpan.FromMinutes(2));
        await using var successor = StartWorker();
        using var timeout = new CancellationTokenSource(TimeSpan.FromMinutes(2));
        var end = await client.GetRequiredService<ISagas>().WatchAsync<Said>("7", timeout.Token).LastAsync();

        Assert.Equal(SagaStatus.Completed, end.Status);
        Assert.Equal($"{(await ledger.Notes.SingleAsync()).Number}", end.State.Text);

        ServiceProcess StartWorker() => Worker.Start(new Dictionary<string, string?>
        {
            ["ConnectionStrings__redis"] = redis.ConnectionString,
            ["ConnectionStrings__ledger"] = connection,
            ["RunsSteps"] = "true",
        });
    }
}
