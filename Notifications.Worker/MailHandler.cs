using System.Diagnostics;
using AspireRedis.Contracts;
using AspireRedis.Coordination;
using StackExchange.Redis;

namespace AspireRedis.Notifications;

/// <summary>
/// Implements the consumer group <c>mailers</c>. After a crash, an email may be sent twice, but with the same Message-ID.
/// </summary>
internal sealed class MailHandler(
    MimeMessageFactory factory, IMailTransport transport, RedisDeployment redis, DurableWriter writer, ShopPartitions partitions,
    TimeProvider clock, ILogger<MailHandler> logger) : IStreamHandler<EmailRequested>
{
    public const string SourceName = "AspireRedis.Notifications";

    private static readonly ActivitySource s_source = new(SourceName);
    private static readonly TimeSpan s_retryDelay = TimeSpan.FromSeconds(1);
    private static readonly RedisScript s_noteMailed = RedisScript.Load<MailHandler>("note-mailed", repeatable: true);

    public async Task<HandlerResult> HandleAsync(StreamMessage<EmailRequested> message, CancellationToken cancellationToken)
    {
        var orderId = message.Value.OrderId;
        RedisKey order = partitions.OrderHashOf(orderId);
        var address = (string?)await redis.RunAsync(
            order, database => database.HashGetAsync(order, "email", CommandFlags.DemandMaster), repeatable: true, cancellationToken);
        if (address is null)
        {
            logger.LogWarning("The email about order {OrderId} was not sent, because the order has been deleted.", orderId);
            return HandlerResult.Handled;
        }
        using var mail = factory.Create(message, address);
        using (var span = s_source.StartActivity("send mail", ActivityKind.Client))
        {
            span?.SetTag("mail.message_id", mail.MessageId);
            try
            {
                if (!await transport.SendAsync(mail, cancellationToken))
                {
                    // Acknowledges the event instead of creating a dead letter, because only the customer could correct the address.
                    logger.LogWarning("The email about order {OrderId} was not sent, because its recipient does not exist.", orderId);
                    return HandlerResult.Handled;
                }
            }
            catch (Exception e)
            {
                span?.SetStatus(ActivityStatusCode.Error, e.Message);
                throw;
            }
        }
        logger.LogInformation("Sent email {MessageId} about order {OrderId}.", mail.MessageId, orderId);
        var mailedAt = clock.GetUtcNow().ToUnixTimeMilliseconds();
        while (true)
        {
            try
            {
                // Uses a single script to update the order and to acknowledge the event. With two scripts, a failover could lose the update
                // but keep the acknowledgement.
                await writer.WriteBatchedAsync(s_noteMailed, [message.Topic.Key, order],
                    [message.Group, message.EntryId, message.IsDurable ? "" : message.EventId, mailedAt], Durability.Memory,
                    cancellationToken);
                return HandlerResult.Acknowledged;
            }
            catch (Exception e) when (!cancellationToken.IsCancellationRequested)
            {
                // Retries here, for example until Redis has memory again, because the consumer group would send the email again.
                logger.LogWarning("Could not store the time of the email in order {OrderId} yet: {Reason}", orderId, e.Message);
                await Task.Delay(s_retryDelay, clock, cancellationToken);
            }
        }
    }
}
