using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Xunit.Runner.InProc.SystemConsole;

namespace AspireRedis.EntityFrameworkCore.Tests.Support;

/// <summary>A process of the kill test. It writes until the file in the setting <c>StopFile</c> exists, and handles events.</summary>
/// <remarks>Each write causes an event, whose handler causes another. All three leave a note with the write's random number.</remarks>
internal sealed class Worker(IDbContextFactory<Ledger> ledgers, IConfiguration settings) : BackgroundService
{
    public const string Written = "written";
    public const string Handled = "handled";
    public const string Followed = "followed";

    private const string Command = "worker";

    public static readonly string[] Keys = ["a", "b", "c", "d", "e", "f"];

    public static ServiceProcess Start(IReadOnlyDictionary<string, string?> settings)
        => ServiceProcess.StartDotNet(typeof(Worker).Assembly.Location, settings, [Command]);

    /// <summary>The entry point of this assembly, which runs either a worker or the tests.</summary>
    public static async Task<int> Main(string[] args)
    {
        if (args is not [Command])
        {
            return await ConsoleRunner.Run(args);
        }

        Run();
        return 0;
    }

    private static void Run()
    {
        var builder = Host.CreateApplicationBuilder();
        builder.Logging.SetMinimumLevel(LogLevel.Warning).AddFilter("Microsoft.EntityFrameworkCore", LogLevel.None);
        if (builder.Configuration.GetConnectionString("tenants") is { } tenants)
        {
            TenantService.Add(builder.Services, tenants);
            builder.Build().Run();
            return;
        }

        if (builder.Configuration.GetConnectionString("sales") is { } sales)
        {
            SalesService.RunAsync(builder.Configuration.GetConnectionString("redis")!, sales).GetAwaiter().GetResult();
            return;
        }

        builder.Services.AddPooledDbContextFactory<Ledger>(options => options.UseNpgsql(
            builder.Configuration.GetConnectionString("ledger"),
            npgsql => npgsql.EnableRetryOnFailure(3, TimeSpan.FromSeconds(1), null)));
        var redis = builder.Services.AddRedisCoordinationCore().NamedAfterHost()
            .AddOutboxAndInbox<Ledger>("ledger", options => options.LeaseTtl = TimeSpan.FromSeconds(2))
            .AddHandler<Numbered, Handler>(Handled, Hurry)
            .AddHandler<Noted, Handler>(Followed, Hurry);
        redis.Partition("keys", 4).Event<Numbered>(numbered => numbered.Key).Event<Noted>(noted => noted.Key);
        if (builder.Configuration["RunsSteps"] is null)
        {
            builder.Services.AddHostedService<Worker>();
        }
        else
        {
            redis.AddSaga<Said>(saga => saga.Group(Hurry).Step<FatalStep>("fatal"));
        }

        builder.Build().Run();

        static void Hurry(ConsumerGroupOptions options)
        {
            options.MinIdle = TimeSpan.FromSeconds(2);
            options.MaxRetryDelay = TimeSpan.FromSeconds(1);
        }
    }

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        await Task.WhenAll(WriteUntilStoppedAsync(stoppingToken), WriteUntilStoppedAsync(stoppingToken));
        Console.WriteLine("Stopped writing.");
    }

    private static async Task WriteAsync(Ledger ledger)
    {
        var key = Keys[Random.Shared.Next(Keys.Length)];
        var number = Random.Shared.NextInt64();
        ledger.ChangeTracker.Clear();
        await using var transaction = await ledger.Database.BeginTransactionAsync();
        ledger.Publish(new Numbered(key, number));
        await ledger.SaveChangesAsync();

        // The counter stays locked until the commit, so the ids of the notes show the order of the commits. The event
        // already has its id, so only the outbox's own lock can give it the same order.
        await Task.Delay(Random.Shared.Next(20));
        await ledger.Counters.Where(counter => counter.Id == key)
            .ExecuteUpdateAsync(set => set.SetProperty(counter => counter.Value, counter => counter.Value + 1));
        ledger.Add(new Note { Kind = Written, Key = key, Number = number });
        await ledger.SaveChangesAsync();
        await (number % 5 == 0 ? transaction.RollbackAsync() : transaction.CommitAsync());
    }

    private async Task WriteUntilStoppedAsync(CancellationToken stopping)
    {
        while (!File.Exists(settings["StopFile"]))
        {
            await Task.Delay(50, stopping);
            await using var ledger = await ledgers.CreateDbContextAsync(stopping);
            await ledger.Database.CreateExecutionStrategy().ExecuteAsync(() => WriteAsync(ledger))
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    [RedisName("noted")]
    private sealed record Noted(string Key, long Number);

    /// <summary>Kills its process after each commit in SQL.</summary>
    private sealed class FatalStep(Ledger ledger) : IStep<Said>
    {
        public async Task<Next<Said>> RunAsync(Said state, StepContext context, CancellationToken cancellationToken)
        {
            var next = await context.CommitAsync(ledger, AddNoteAsync, cancellationToken);
            System.Diagnostics.Process.GetCurrentProcess().Kill();
            return next;

            async Task<Next<Said>> AddNoteAsync()
            {
                var note = new Note { Number = Random.Shared.NextInt64() };
                await ledger.AddAsync(note, cancellationToken);
                return new Said($"{note.Number}");
            }
        }
    }

    private sealed class Handler(Ledger ledger) : IEventHandler<Numbered>, IEventHandler<Noted>
    {
        public Task HandleAsync(Numbered message, EventContext context, CancellationToken cancellationToken)
            => context.CommitAsync(
                ledger,
                async () =>
                {
                    ledger.Publish(new Noted(message.Key, message.Number));
                    await ledger.AddAsync(new Note { Kind = Handled, Key = message.Key, Number = message.Number });
                },
                cancellationToken);

        public Task HandleAsync(Noted message, EventContext context, CancellationToken cancellationToken)
            => context.CommitAsync(
                ledger,
                async () => await ledger.AddAsync(new Note { Kind = Followed, Key = message.Key, Number = message.Number }),
                cancellationToken);
    }
}
