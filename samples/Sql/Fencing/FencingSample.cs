using System.ComponentModel.DataAnnotations;
using AspireRedis.Coordination;
using Microsoft.EntityFrameworkCore;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace Sql.Fencing;

/// <summary>
/// Several instances add chairs to a stock in PostgreSQL, one at a time. If an instance is suspended while it holds the
/// lease, the others continue, and PostgreSQL rejects its late write.
/// </summary>
internal static class FencingSample
{
    public static void AddTo(HostApplicationBuilder builder)
    {
        builder.AddRedisCoordination();
        builder.Services.AddDbContextFactory<Shop>(options
            => options.UseNpgsql($"{builder.Configuration.GetConnectionString("postgres")};Database=sample_fencing"));
        builder.Services.AddHostedService<Deliveries>();
    }
}

internal sealed class Deliveries(ILeaseProvider leases, IDbContextFactory<Shop> shops, ILogger<Deliveries> logger) : BackgroundService
{
    // If an instance crashes or is suspended, the next one gets the lease after this time.
    private static readonly LeaseOptions s_options = new() { Ttl = TimeSpan.FromSeconds(2), WaitTimeout = TimeSpan.FromMinutes(1) };

    public override async Task StartAsync(CancellationToken cancellationToken)
    {
        // Instances that start at the same time must not create the database twice.
        await using (await leases.AcquireAsync("sample:create-fencing", s_options, cancellationToken))
        {
            await using var shop = await shops.CreateDbContextAsync(cancellationToken);
            await shop.Database.EnsureCreatedAsync(cancellationToken);
        }
        await base.StartAsync(cancellationToken);
    }

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        while (true)
        {
            await using var lease = await leases.AcquireAsync("sample:chair", s_options, stoppingToken);
            await using var shop = await shops.CreateDbContextAsync(stoppingToken);
            try
            {
                logger.LogInformation("In stock: {Stock}", await AddAsync(shop, "chair", lease, stoppingToken));
            }
            catch (DbUpdateConcurrencyException)
            {
                logger.LogWarning("Rejected: another instance has changed the stock.");
            }
        }
    }

    private static async Task<int> AddAsync(Shop shop, string sku, ILease lease, CancellationToken cancellationToken)
    {
        #region fenced-update
        // Store the fencing token before you read the item. From then on, earlier holders of the lease can no longer change it.
        await shop.Items.Where(i => i.Sku == sku && i.Fence <= lease.FencingToken)
            .ExecuteUpdateAsync(set => set.SetProperty(i => i.Fence, lease.FencingToken), cancellationToken);
        var item = await shop.Items.SingleOrDefaultAsync(i => i.Sku == sku && i.Fence == lease.FencingToken, cancellationToken)
            ?? throw new DbUpdateConcurrencyException("A later holder of the lease has stored its token.");

        await Task.Delay(TimeSpan.FromMilliseconds(500), cancellationToken);   // Your work. The process can be suspended here.
        item.Stock++;

        // Throws DbUpdateConcurrencyException if a later holder has stored its token, because Fence is a concurrency token.
        await shop.SaveChangesAsync(cancellationToken);
        #endregion
        return item.Stock;
    }
}

internal sealed class Item
{
    [Key]
    public required string Sku { get; init; }

    public int Stock { get; set; }

    [ConcurrencyCheck]
    public long Fence { get; init; }
}

internal sealed class Shop(DbContextOptions<Shop> options) : DbContext(options)
{
    public DbSet<Item> Items => Set<Item>();

    protected override void OnModelCreating(ModelBuilder modelBuilder)
        => modelBuilder.Entity<Item>().HasData(new Item { Sku = "chair" });
}
