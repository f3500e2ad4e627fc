using System.Security.Cryptography;
using System.Text;
using AspireRedis.Contracts;
using AspireRedis.Coordination;
using Microsoft.Extensions.Options;
using MimeKit;

namespace AspireRedis.Notifications;

/// <summary>Creates the email for an event. The same event always gives the same email.</summary>
internal sealed class MimeMessageFactory(IOptions<MailOptions> options)
{
    private const int MaxIdLength = 128;

    private readonly MailboxAddress _from = MailboxAddress.Parse(options.Value.From);

    /// <exception cref="PermanentFailureException">The address is invalid.</exception>
    public MimeMessage Create(EmailRequested request, EventContext context, string address)
    {
        var mail = Create(address, request.Subject, request.Body, context);
        mail.Headers.Add("X-Order-Id", OneLine(request.OrderId));
        return mail;
    }

    /// <exception cref="PermanentFailureException">The address is invalid.</exception>
    public MimeMessage Create(string address, string subject, string body, EventContext context)
    {
        // The parser accepts names without a domain, but no email can be sent to them.
        if (!MailboxAddress.TryParse(address, out var recipient) || string.IsNullOrEmpty(recipient.Domain))
        {
            throw new PermanentFailureException("the address of the recipient is not valid");
        }
        var mail = new MimeMessage
        {
            Date = context.OccurredAt,
            MessageId = $"{Identify(context.EventId)}@{_from.Domain}",
            Subject = OneLine(subject),
            Body = new TextPart("plain") { Text = body },
        };
        // Clones the address. MimeKit registers each list that contains an address, so a shared address would keep all emails in memory.
        mail.From.Add(_from.Clone());
        mail.To.Add(recipient);
        // Prevents out-of-office replies (RFC 3834).
        mail.Headers.Add("Auto-Submitted", "auto-generated");
        // Selects a seven-bit transfer encoding, which every mail relay accepts.
        mail.Prepare(EncodingConstraint.SevenBit);
        return mail;
    }

    /// <summary>
    /// Returns the event ID in a form that is valid in a Message-ID and a file name. If any characters are replaced, appends a hash, so
    /// that different IDs remain different.
    /// </summary>
    private static string Identify(string eventId)
    {
        var safe = string.Concat(eventId.Take(MaxIdLength).Select(c => char.IsAsciiLetterOrDigit(c) || c == '-' ? c : '-'));
        return safe == eventId && safe.Length > 0
            ? safe
            : $"{safe}-{Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(eventId)).AsSpan(0, 8))}";
    }

    /// <summary>Replaces control characters, so that text from the stream cannot add headers to the email.</summary>
    private static string OneLine(string text)
        => string.Concat(text.Select(c => char.IsControl(c) ? ' ' : c));
}
