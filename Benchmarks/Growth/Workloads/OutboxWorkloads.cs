using AspireRedis.Coordination;
using Microsoft.EntityFrameworkCore;
using Microsoft.Extensions.DependencyInjection;
using static AspireRedis.Benchmarks.Growth.Workload;

namespace AspireRedis.Benchmarks.Growth.Workloads;

/// <summary>The outbox on SQLite, whose processor time counts as that of the service.</summary>
internal static class OutboxWorkloads
{
    public static Workload[] All { get; } = [.. Linear("outbox.relay", 140, "events", RelayAsync, Library)];

    private static async Task RelayAsync(Scene scene)
    {
        var folder = Directory.CreateTempSubdirectory("growth-");
        try
        {
            await RelayAsync(scene, $"Data Source={Path.Combine(folder.FullName, "shop.db")};Pooling=false");
        }
        finally
        {
            await scene.StopAsync();
            folder.Delete(recursive: true);
        }
    }

    private static async Task RelayAsync(Scene scene, string database)
    {
        await using (var empty = new Shop(new DbContextOptionsBuilder<Shop>().UseSqlite(database).Options))
        {
            await empty.Database.EnsureCreatedAsync();
        }

        await scene.StartAsync(redis =>
        {
            redis.Services.AddDbContext<Shop>(options => options.UseSqlite(database));
            NoteHandler.AddTo(redis.AddOutboxAndInbox<Shop>("shop"));
        });
        await scene.Meter.RepeatAsync(() => scene.UntilHandledAsync(scene.Size, SaveAsync));

        async Task SaveAsync()
        {
            await using var scope = scene.Services.CreateAsyncScope();
            var shop = scope.ServiceProvider.GetRequiredService<Shop>();
            for (var number = 0; number < scene.Size; number++)
            {
                shop.Publish(new Note(number));
            }

            await shop.SaveChangesAsync();
        }
    }

    private sealed class Shop(DbContextOptions<Shop> options) : DbContext(options)
    {
        protected override void OnModelCreating(ModelBuilder modelBuilder) => modelBuilder.AddOutboxAndInbox();
    }
}
