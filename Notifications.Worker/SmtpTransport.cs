using System.Net.Sockets;
using System.Text.RegularExpressions;
using MailKit;
using MailKit.Net.Smtp;
using MailKit.Security;
using Microsoft.Extensions.Options;
using MimeKit;

namespace AspireRedis.Notifications;

/// <summary>
/// Sends emails through an SMTP server. Opens a new connection for each email, so that neither keep-alive nor a lock is needed.
/// </summary>
internal sealed partial class SmtpTransport(IOptions<MailOptions> options) : IMailTransport
{
    // A relay may store an email, and scan it for minutes before it answers (RFC 5321, 4.5.3.2.6). Each retry would then send a copy.
    // Together with connecting and quitting, this time must stay below the HandlerTimeout of 5 min.
    private static readonly TimeSpan s_sendTimeout = TimeSpan.FromMinutes(4);

    private readonly SmtpOptions _options = options.Value.Smtp;

    public async Task<bool> SendAsync(MimeMessage mail, CancellationToken cancellationToken)
    {
        using var bounded = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        var timeout = _options.Timeout;
        bounded.CancelAfter(timeout);
        try
        {
            using var client = new SmtpClient
            {
                // The authority of a company often publishes no revocations. The chain and the host name are still validated.
                CheckCertificateRevocation = false,

                // The token limits each wait. By default, the client would give up after 2 min.
                Timeout = Timeout.Infinite,
            };
            await client.ConnectAsync(_options.Host, _options.Port, _options.Security, bounded.Token);
            if (_options.UserName.Length > 0)
            {
                await client.AuthenticateAsync(_options.UserName, _options.Password, bounded.Token);
            }
            timeout = s_sendTimeout;
            bounded.CancelAfter(timeout);
            await client.SendAsync(mail, bounded.Token);
            bounded.CancelAfter(_options.Timeout);
            await QuitAsync(client, bounded.Token);
            return true;
        }
        catch (SmtpCommandException e) when (e.ErrorCode == SmtpErrorCode.RecipientNotAccepted && UnknownRecipient().IsMatch(e.Message))
        {
            return false;
        }
        // The server's replies contain email addresses, which must not appear in logs and traces.
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            throw NotSent($"did not accept the email within {timeout}");
        }
        catch (SmtpCommandException e)
        {
            throw NotSent(Answer(e));
        }
        catch (ServiceNotAuthenticatedException)
        {
            throw NotSent("requires Mail:Smtp:UserName and Mail:Smtp:Password");
        }
        catch (AuthenticationException)
        {
            throw NotSent("did not accept Mail:Smtp:UserName and Mail:Smtp:Password");
        }
        catch (SslHandshakeException e)
        {
            // Unless the certificate was refused, the outer message only lists possible causes.
            var cause = e.ServerCertificate is null ? e.GetBaseException() : e;
            var reason = cause.Message.ReplaceLineEndings(" ").TrimEnd('.', ' ');
            throw NotSent($"could not negotiate TLS (Mail:Smtp:Security is {_options.Security}): {reason}");
        }
        catch (ProtocolException)
        {
            throw NotSent("closed the connection, or sent an invalid reply");
        }
        catch (Exception e) when (e is SocketException or IOException or NotSupportedException)
        {
            throw NotSent($"failed: {e.Message.TrimEnd('.')}");
        }
    }

    /// <summary>
    /// Matches the status codes for a recipient who does not exist (RFC 3463). Any other rejection is retried, because it may be caused by
    /// the server or its settings. For example, 5.7.1 means that the server does not relay our emails.
    /// </summary>
    [GeneratedRegex(@"^5\.(1\.([1-6]|10)|2\.1)\b")]
    private static partial Regex UnknownRecipient();

    private static async Task QuitAsync(SmtpClient client, CancellationToken cancellationToken)
    {
        try
        {
            await client.DisconnectAsync(quit: true, cancellationToken);
        }
        catch (Exception e) when (e is OperationCanceledException or IOException or ProtocolException or CommandException)
        {
            // The server has already accepted the email, so an error here must not cause a second delivery.
        }
    }

    private static string Answer(SmtpCommandException e) => $"answered {(int)e.StatusCode} ({e.ErrorCode})";

    private MailNotSentException NotSent(string reason) => new($"The SMTP server {_options.Host}:{_options.Port} {reason}.");
}
