using AspireRedis.Coordination;

namespace AspireRedis.Notifications;

/// <summary>An email that someone has requested with <c>XADD</c>; see docs/tutorial/plain-redis.md.</summary>
/// <remarks>Only Development declares this event. Its address would stay in the stream, and any writer could choose it.</remarks>
[RedisName("plain-email")]
internal sealed record PlainEmail(string Recipient, string Subject, string Body = "");

internal sealed class PlainEmailHandler(MimeMessageFactory factory, IMailTransport transport) : IEventHandler<PlainEmail>
{
    public async Task HandleAsync(PlainEmail message, EventContext context, CancellationToken cancellationToken)
    {
        // This handler stores nothing, so it needs no commit.
        using var mail = factory.Create(message.Recipient, message.Subject, message.Body, context);
        if (!await transport.SendAsync(mail, cancellationToken))
        {
            throw new PermanentFailureException("the recipient does not exist");
        }
    }
}
