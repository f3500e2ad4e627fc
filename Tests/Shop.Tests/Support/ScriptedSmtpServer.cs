using System.Collections.Concurrent;
using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Cryptography.X509Certificates;
using System.Text;

namespace AspireRedis.Shop.Tests.Support;

/// <summary>A mail server that gives each recipient the same reply.</summary>
internal sealed class ScriptedSmtpServer : IAsyncDisposable
{
    private readonly TcpListener _listener = new(IPAddress.Loopback, 0);
    private readonly CancellationTokenSource _stopping = new();
    private readonly ConcurrentDictionary<string, int> _attempts = new(StringComparer.OrdinalIgnoreCase);
    private readonly string _reply;
    private readonly Task _accepting;

    /// <param name="reply">The reply to RCPT commands, such as <c>550 5.1.1 No such mailbox</c>.</param>
    public ScriptedSmtpServer(string reply)
    {
        _reply = reply;
        _listener.Start();
        _accepting = AcceptAsync();
    }

    /// <summary>Gets the certificate for STARTTLS; null to offer no TLS.</summary>
    public X509Certificate2? Certificate { get; init; }

    /// <summary>Gets the time from storing an email until confirming it; null to disconnect before its text.</summary>
    public TimeSpan? ScanTime { get; init; }

    public ConcurrentQueue<string> Mails { get; } = [];

    /// <summary>Gets the environment variables that make the worker send emails through this server.</summary>
    public IEnumerable<KeyValuePair<string, string?>> Settings =>
    [
        new("Mail__Smtp__Host", "127.0.0.1"),
        new("Mail__Smtp__Port", $"{((IPEndPoint)_listener.LocalEndpoint).Port}"),
        new("Mail__Smtp__Security", Certificate is null ? "None" : "StartTls"),
    ];

    /// <summary>Returns the number of attempts to send an email to an address.</summary>
    public int AttemptsTo(string recipient) => _attempts.GetValueOrDefault(recipient);

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync();
        _listener.Dispose();
        await _accepting.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _stopping.Dispose();
    }

    private async Task AcceptAsync()
    {
        var sessions = new List<Task>();
        try
        {
            while (true)
            {
                sessions.Add(TalkAsync(await _listener.AcceptTcpClientAsync(_stopping.Token)));
            }
        }
        finally
        {
            await Task.WhenAll(sessions).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private async Task TalkAsync(TcpClient client)
    {
        using (client)
        {
            var plain = client.GetStream();
            await SayAsync(plain, "220 test");
            if (Certificate is null)
            {
                await AnswerAsync(plain);
                return;
            }

            using var reader = new StreamReader(plain, leaveOpen: true);
            await reader.ReadLineAsync(_stopping.Token);
            await SayAsync(plain, "250-test\r\n250 STARTTLS");
            await reader.ReadLineAsync(_stopping.Token);
            await SayAsync(plain, "220 go on");
            await using var secure = new SslStream(plain);
            await secure.AuthenticateAsServerAsync(Certificate);
            await AnswerAsync(secure);
        }
    }

    private async Task AnswerAsync(Stream stream)
    {
        using var reader = new StreamReader(stream, leaveOpen: true);
        while (await reader.ReadLineAsync(_stopping.Token) is { } line)
        {
            var verb = line.Split([' ', ':'], 2)[0].ToUpperInvariant();
            if (verb == "RCPT")
            {
                _attempts.AddOrUpdate(line.Split(['<', '>'])[1], 1, (_, attempts) => attempts + 1);
            }
            if (verb == "DATA")
            {
                if (ScanTime is not { } scanTime)
                {
                    return;
                }
                await SayAsync(stream, "354 go on");
                Mails.Enqueue(await ReadMailAsync(reader));
                await Task.Delay(scanTime, _stopping.Token);
            }
            await SayAsync(stream, verb switch { "RCPT" => _reply, "QUIT" => "221 bye", _ => "250 fine" });
        }
    }

    private async Task<string> ReadMailAsync(StreamReader reader)
    {
        var text = new StringBuilder();
        while (await reader.ReadLineAsync(_stopping.Token) is { } line and not ".")
        {
            text.AppendLine(line);
        }
        return text.ToString();
    }

    private Task SayAsync(Stream stream, string text)
        => stream.WriteAsync(Encoding.ASCII.GetBytes($"{text}\r\n"), _stopping.Token).AsTask();
}
