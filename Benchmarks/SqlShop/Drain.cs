using System.Diagnostics;
using Npgsql;
using Wolverine;

namespace SqlShop;

/// <summary>The peer of <c>CommittingDrain</c>. It handles a backlog of durable messages, each of which changes one row.</summary>
internal static class Drain
{
    private const string Unhandled = "select count(*) from wolverine_drain.wolverine_incoming_envelopes where status <> 'Handled'";

    public static void Configure(WolverineOptions options, IConfiguration settings)
    {
        options.PublishMessage<Charged>().ToLocalQueue("balances").MaximumParallelMessages(settings.GetValue<int>("Concurrency"));
        options.Discovery.IncludeType(typeof(ChargeHandler));
    }

    public static void Map(WebApplication app) => app.MapPost("/rounds", MeasureAsync);

    /// <summary>Returns the messages per second, from the moment at which the whole backlog is stored.</summary>
    private static async Task<double> MeasureAsync(
        DrainRound round, IServiceScopeFactory scopes, NpgsqlDataSource db, CancellationToken cancellationToken)
    {
        var gate = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        ChargeHandler.Gate = gate.Task;
        var publishing = new ParallelOptions { MaxDegreeOfParallelism = 32, CancellationToken = cancellationToken };
        await Parallel.ForAsync(0, round.Backlog, publishing, async (number, _) =>
        {
            await using var scope = scopes.CreateAsyncScope();
            await scope.ServiceProvider.GetRequiredService<IMessageBus>().PublishAsync(new Charged(number % round.Accounts));
        });

        var clock = Stopwatch.StartNew();
        gate.SetResult();
        while ((await db.QueryAsync(row => row.GetInt64(0), Unhandled))[0] > 0)
        {
            await Task.Delay(50, cancellationToken);
        }

        return round.Backlog / clock.Elapsed.TotalSeconds;
    }
}

public static class ChargeHandler
{
    /// <summary>Gets or sets the task that holds the handlers back while the backlog grows.</summary>
    public static Task Gate { get; set; } = Task.CompletedTask;

    public static async Task Handle(Charged charged, NpgsqlDataSource db)
    {
        await Gate;
        await db.QueryAsync(_ => true, "update balances set charges = charges + 1 where id = $1", charged.AccountId);
    }
}

public sealed record DrainRound(int Backlog, int Accounts);

public sealed record Charged(int AccountId);
