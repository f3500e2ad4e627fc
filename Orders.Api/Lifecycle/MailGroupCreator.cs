using AspireRedis.Coordination;

namespace AspireRedis.Orders;

/// <summary>
/// Creates the consumer group of Notifications.Worker. Without a group, the stream would delete requests for emails after
/// an hour, even if that service has never started.
/// </summary>
internal sealed class MailGroupCreator(IConsumerGroups groups, ILogger<MailGroupCreator> logger) : BackgroundService
{
    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        using var retries = new PeriodicTimer(TimeSpan.FromSeconds(30));
        do
        {
            try
            {
                await groups.CreateAsync("email_stream", "mailers", StartPosition.Beginning, stoppingToken);
                return;
            }
            catch (RegionNotActiveException)
            {
                // The active region creates the group.
            }
            catch (Exception e)
            {
                stoppingToken.ThrowIfCancellationRequested();
                logger.LogWarning("Could not create the consumer group for emails, and will retry: {Reason}", e.Message);
            }
        }
        while (await retries.WaitForNextTickAsync(stoppingToken));
    }
}
