using System.Diagnostics;
using System.Security.Cryptography;
using System.Text;
using AspireRedis.Contracts;
using AspireRedis.Coordination;
using Microsoft.Extensions.Options;

namespace AspireRedis.Notifications;

/// <summary>Marks a mailbox that has recently received an email about an unpaid order. The id is a hash of the address.</summary>
internal sealed record NotifiedMailbox(string OrderId);

/// <summary>Sends the emails. After a crash, an email may be sent twice, but with the same Message-ID.</summary>
internal sealed class MailHandler(
    MimeMessageFactory factory, IMailTransport transport, IRedisStore store, IOptions<MailOptions> options, TimeProvider clock,
    ILogger<MailHandler> logger) : IEventHandler<EmailRequested>
{
    public const string SourceName = "AspireRedis.Notifications";

    private static readonly ActivitySource s_source = new(SourceName);

    public async Task HandleAsync(EmailRequested message, EventContext context, CancellationToken cancellationToken)
    {
        var orderId = message.OrderId;
        if (await store.GetAsync<Recipient>(orderId, cancellationToken) is not { Email: var address })
        {
            logger.LogWarning("The email about order {OrderId} was not sent, because the order has been deleted.", orderId);
            return;
        }
        using var mail = factory.Create(message, context, address);
        if (message.IsAboutUnpaidOrder && !await ClaimMailboxAsync(address, orderId, cancellationToken))
        {
            logger.LogInformation("The email about order {OrderId} was not sent, because its address has just had a similar one.", orderId);
            return;
        }
        using (s_source.StartActivity("send mail", ActivityKind.Client)?.SetTag("mail.message_id", mail.MessageId))
        {
            if (!await transport.SendAsync(mail, cancellationToken))
            {
                // A dead letter would not help, because only the customer could correct the address.
                logger.LogWarning("The email about order {OrderId} was not sent, because its recipient does not exist.", orderId);
                return;
            }
        }
        logger.LogInformation("Sent email {MessageId} about order {OrderId}.", mail.MessageId, orderId);
        try
        {
            await store.TransactAsync(async tx =>
            {
                if (await tx.GetAsync<Recipient>(orderId) is { } recipient)
                {
                    tx.Set(orderId, recipient with { MailedAt = clock.GetUtcNow() });
                    tx.Send(new OrderChanged(orderId));
                }
            }, new() { IsRepeatable = true }, cancellationToken);
        }
        catch (Exception e) when (!cancellationToken.IsCancellationRequested)
        {
            // A retry would send the email again, and only the page shows this time.
            logger.LogWarning("Could not store the time of the email about order {OrderId}: {Reason}", orderId, e.Message);
        }
    }

    private Task<bool> ClaimMailboxAsync(string address, string orderId, CancellationToken token) => store.TransactAsync(async tx =>
    {
        // Many providers deliver 'j.doe+1@' and 'jdoe@' to the same mailbox.
        var mailbox = address.Split('@')[0].Split('+')[0].Replace(".", "", StringComparison.Ordinal) + address[address.IndexOf('@')..];
        var id = Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(mailbox.ToUpperInvariant())));
        if (await tx.GetAsync<NotifiedMailbox>(id) is { } earlier)
        {
            return earlier.OrderId == orderId;
        }
        tx.Set(id, new NotifiedMailbox(orderId), options.Value.UnpaidMailInterval);
        return true;
    }, new() { IsRepeatable = true }, token);
}
