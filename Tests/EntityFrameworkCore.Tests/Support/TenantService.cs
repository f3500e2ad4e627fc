using Microsoft.Extensions.DependencyInjection;
using MovedApp;

namespace AspireRedis.EntityFrameworkCore.Tests.Support;

/// <summary>Uses the guide's recipe for tenants. An event sets a timer, which starts a saga. Each stage adds a row.</summary>
internal static class TenantService
{
    public static RedisCoordinationBuilder AddPublisher(IServiceCollection services, string connection)
    {
        services.AddDbContext<StageDb>(options => options.UseNpgsql(connection));
        return services.AddRedisCoordinationCore().NamedAfterHost()
            .AddOutboxAndInbox<StageDb>("stages", options => options.LeaseTtl = TimeSpan.FromSeconds(2))
            .AddHeaderSource<CallerHeaders>();
    }

    public static void Add(IServiceCollection services, string connection)
    {
        AddPublisher(services, connection)
            .AddMiddleware<CallerMiddleware>()
            .AddHandler<Requested, Stages>("requests", Hurry)
            .AddHandler<Elapsed, Stages>("timers", Hurry)
            .AddSaga<Fulfilment>(saga => saga.Group(Hurry).Step<Stages>("fulfil"));

        static void Hurry(ConsumerGroupOptions options) => options.MinIdle = TimeSpan.FromSeconds(2);
    }

    [RedisName("requested")]
    public sealed record Requested(int Number);

    [RedisName("elapsed")]
    private sealed record Elapsed(int Number);

    [RedisName("fulfilment")]
    private sealed record Fulfilment(int Number);

    public sealed class StageRow : TenantRow
    {
        public required string Stage { get; init; }

        public int Number { get; init; }

        public string? User { get; init; }
    }

    public sealed class StageDb(DbContextOptions<StageDb> options) : TenantDb(options)
    {
        public DbSet<StageRow> Rows => Set<StageRow>();

        public void AddRow(string stage, int number)
            => Add(new StageRow { Tenant = Caller.Required.Tenant, User = Caller.Required.User, Stage = stage, Number = number });

        protected override void OnModelCreating(ModelBuilder modelBuilder) => FilterByTenant<StageRow>(modelBuilder.AddOutboxAndInbox());
    }

    private sealed class Stages(StageDb db) : IEventHandler<Requested>, IEventHandler<Elapsed>, IStep<Fulfilment>
    {
        public Task HandleAsync(Requested message, EventContext context, CancellationToken cancellationToken)
            => context.CommitAsync(db, async () =>
            {
                db.Schedule(new Elapsed(message.Number), TimeSpan.FromMilliseconds(100));
                await PassAsync("event", message.Number, context.DeliveryCount);
            }, cancellationToken);

        public Task HandleAsync(Elapsed message, EventContext context, CancellationToken cancellationToken)
            => context.CommitAsync(db, async () =>
            {
                db.Start($"{message.Number}", new Fulfilment(message.Number));
                await PassAsync("timer", message.Number, context.DeliveryCount);
            }, cancellationToken);

        public Task<Next<Fulfilment>> RunAsync(Fulfilment state, StepContext context, CancellationToken cancellationToken)
            => context.CommitAsync(db, async () =>
            {
                await PassAsync("step", state.Number, context.Attempt);
                return Next.Continue(state);
            }, cancellationToken);

        private async Task PassAsync(string stage, int number, long attempt)
        {
            if (number % 7 == 0 && attempt == 1)
            {
                throw new IOException("Every seventh number needs a retry.");
            }

            var isRequestVisible = await db.Rows.AnyAsync(row => row.Number == number && row.Stage == "request");
            db.AddRow(isRequestVisible ? stage : $"{stage} with a wrong filter", number);
        }
    }
}
