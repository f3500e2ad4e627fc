using System.Diagnostics;
using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.WebDefaults;
using Microsoft.Extensions.Options;
using MimeKit;

namespace AspireRedis.Notifications;

/// <summary>Sends the emails, as the handler of the consumer group <c>mailers</c>.</summary>
/// <remarks>
/// While the worker is down, the events wait in their stream. The library acknowledges an event when this handler returns, and retries
/// it if the handler throws. After a crash, an email may be sent twice, but with the same Message-ID.
/// </remarks>
internal sealed class MailHandler(
    MimeMessageFactory factory,
    IMailTransport transport,
    IRedisStore store,
    Pseudonyms pseudonyms,
    IOptions<MailOptions> options,
    TimeProvider clock,
    ILogger<MailHandler> logger) : IEventHandler<EmailRequested>
{
    public const string SourceName = "AspireRedis.Notifications";

    private static readonly ActivitySource s_source = new(SourceName);
    private static readonly RedisTransactionOptions s_repeatable = new() { IsRepeatable = true };

    // The time for which an order's address is kept after its final email.
    private static readonly TimeSpan s_addressRetentionPeriod = TimeSpan.FromDays(1);

    public async Task HandleAsync(EmailRequested message, EventContext context, CancellationToken cancellationToken)
    {
        var orderId = message.OrderId;
        var recipient = await store.GetAsync<Recipient>(orderId, cancellationToken);
        if (recipient is null)
        {
            logger.LogWarning("The email about order {OrderId} was not sent, because its address has been deleted.", orderId);
            return;
        }
        using var mail = factory.Create(message, context, recipient.Email);
        if (message.IsAboutUnpaidOrder && !await ClaimMailboxAsync(recipient.Email, orderId, cancellationToken))
        {
            logger.LogInformation("The email about order {OrderId} was not sent, because its address has just had a similar one.", orderId);
            return;
        }
        var isSent = await SendAsync(mail, orderId, cancellationToken);
        try
        {
            // This is not a final commit, because a failed final commit retries the handler, which would send the email again.
            await store.TransactAsync(tx => NoteResultAsync(tx, message, isSent), s_repeatable, cancellationToken);
        }
        catch (Exception e) when (!cancellationToken.IsCancellationRequested)
        {
            // MailedAt is only used for display.
            logger.LogWarning("Could not store the time of the email about order {OrderId}: {Reason}", orderId, e.Message);
        }
    }

    private static string MailboxOf(string address)
    {
        // Many providers deliver 'j.doe+1@' and 'jdoe@' to the same mailbox.
        var parts = address.Split('@', 2);
        var name = parts[0].Split('+')[0].Replace(".", "", StringComparison.Ordinal);
        return $"{name}@{parts[1]}".ToUpperInvariant();
    }

    /// <summary>Returns false if the recipient does not exist.</summary>
    private async Task<bool> SendAsync(MimeMessage mail, string orderId, CancellationToken cancellationToken)
    {
        using var span = s_source.StartActivity("send mail", ActivityKind.Client);
        span?.SetTag("mail.message_id", mail.MessageId);
        if (!await transport.SendAsync(mail, cancellationToken))
        {
            // A dead letter would not help, because only the customer could correct the address.
            logger.LogWarning("The email about order {OrderId} was not sent, because its recipient does not exist.", orderId);
            return false;
        }
        logger.LogInformation("Sent email {MessageId} about order {OrderId}.", mail.MessageId, orderId);
        return true;
    }

    private async Task NoteResultAsync(IRedisTransaction tx, EmailRequested email, bool isSent)
    {
        var recipient = await tx.GetAsync<Recipient>(email.OrderId);
        if (recipient is null)
        {
            return;
        }
        // An unpaid order may need another email, about a refund.
        TimeSpan? timeToLive = email.IsAboutUnpaidOrder ? null : s_addressRetentionPeriod;
        var mailedAt = isSent ? clock.GetUtcNow() : recipient.MailedAt;
        tx.Set(email.OrderId, recipient with { MailedAt = mailedAt }, timeToLive, keepTimeToLive: timeToLive is null);
        tx.Broadcast(new OrderChanged(email.OrderId));
    }

    private async Task<bool> ClaimMailboxAsync(string address, string orderId, CancellationToken cancellationToken)
    {
        var id = pseudonyms.Of(MailboxOf(address));
        return await store.TransactAsync(async tx =>
        {
            var earlier = await tx.GetAsync<NotifiedMailbox>(id);
            if (earlier is not null)
            {
                return earlier.OrderId == orderId;
            }
            tx.Set(id, new NotifiedMailbox(orderId), options.Value.UnpaidMailInterval);
            return true;
        }, s_repeatable, cancellationToken);
    }
}

/// <summary>Marks a mailbox that has recently received an email about an unpaid order. The id is a hash of the address.</summary>
[RedisName("notified-mailbox")]
internal sealed record NotifiedMailbox(string OrderId);
