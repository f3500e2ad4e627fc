using AspireRedis.Coordination;
using Microsoft.EntityFrameworkCore;
using Microsoft.Extensions.Hosting;

namespace SqlOutbox;

/// <summary>Sells a chair ten times a second.</summary>
internal sealed class Sales(ILeaseProvider leases, IDbContextFactory<Shop> shops) : BackgroundService
{
    private static readonly LeaseOptions s_options = new() { WaitTimeout = TimeSpan.FromMinutes(1) };

    public override async Task StartAsync(CancellationToken cancellationToken)
    {
        // Instances that start at the same time must not create the database twice.
        await using (await leases.AcquireAsync("sample:create-outbox", s_options, cancellationToken))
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
            await using (var shop = await shops.CreateDbContextAsync(stoppingToken))
            {
                await SellAsync(shop, "chair", stoppingToken);
            }
            await Task.Delay(TimeSpan.FromMilliseconds(100), stoppingToken);
        }
    }

    private static async Task SellAsync(Shop shop, string sku, CancellationToken cancellationToken)
    {
        #region outbox-write
        await using var transaction = await shop.Database.BeginTransactionAsync(cancellationToken);

        // Change the item first. This locks its row until the commit, so that the events of an item get their ids in the right order.
        var item = shop.Items.Where(i => i.Sku == sku);
        await item.ExecuteUpdateAsync(set => set.SetProperty(i => i.Sold, i => i.Sold + 1), cancellationToken);

        var number = await item.Select(i => i.Sold).SingleAsync(cancellationToken);
        shop.Outbox.Add(new OutboxRow { Event = new ItemSold(sku, number) });
        await shop.SaveChangesAsync(cancellationToken);
        await transaction.CommitAsync(cancellationToken);
        #endregion
    }
}
