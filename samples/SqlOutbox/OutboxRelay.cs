using AspireRedis.Coordination;
using Microsoft.EntityFrameworkCore;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace SqlOutbox;

#region outbox-relay
internal sealed class OutboxRelay(Shop shop, IEventPublisher events, ILogger<OutboxRelay> logger) : BackgroundService
{
    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        while (true)
        {
            foreach (var row in await shop.Outbox.AsNoTracking().OrderBy(r => r.Id).Take(100).ToListAsync(stoppingToken))
            {
                // If the process dies between these two steps, the next leader publishes the event again, with the same id.
                await events.PublishAsync(row.Event, new() { EventId = row.EventId.ToString() }, stoppingToken);
                await shop.Outbox.Where(r => r.Id == row.Id).ExecuteDeleteAsync(stoppingToken);
                logger.LogInformation("Published: {Event}", row.Event);
            }
            await Task.Delay(TimeSpan.FromMilliseconds(100), stoppingToken);
        }
    }
}
#endregion
