using System.Net;
using System.Net.Sockets;
using System.Text;
using AspireRedis.Topology;

namespace AspireRedis.Chaos.BadDay;

/// <summary>An SMTP server that writes each email into a folder. While it is down, its port refuses connections.</summary>
internal sealed class MailServer(string folder) : IDisposable
{
    private CancellationTokenSource _running = new();

    public int Port { get; } = PortAllocator.Next();

    public void Start()
    {
        _running = new CancellationTokenSource();
        _ = AcceptAsync(_running.Token);
    }

    public void Stop() => _running.Cancel();

    public void Dispose() => Stop();

    private async Task AcceptAsync(CancellationToken stopping)
    {
        using var listener = new TcpListener(IPAddress.Loopback, Port);
        listener.Start();
        while (true)
        {
            _ = TalkAsync(await listener.AcceptTcpClientAsync(stopping), stopping);
        }
    }

    private async Task TalkAsync(TcpClient client, CancellationToken stopping)
    {
        using var connection = client;
        using var reader = new StreamReader(client.GetStream(), Encoding.UTF8);
        await SayAsync("220 ready");
        while (await reader.ReadLineAsync(stopping) is { } line and not "QUIT")
        {
            if (line == "DATA")
            {
                await SayAsync("354 go on");
                await StoreAsync(reader, stopping);
            }
            await SayAsync("250 fine");
        }
        await SayAsync("221 bye");

        async Task SayAsync(string text) => await client.GetStream().WriteAsync(Encoding.ASCII.GetBytes($"{text}\r\n"), stopping);
    }

    private async Task StoreAsync(StreamReader reader, CancellationToken stopping)
    {
        var mail = new StringBuilder();
        while (true)
        {
            var line = await reader.ReadLineAsync(stopping) ?? throw new IOException("The client has left.");
            if (line == ".")
            {
                break;
            }
            mail.Append(line).Append("\r\n");
        }
        await File.WriteAllTextAsync(Path.Combine(folder, $"{Guid.NewGuid():N}.eml"), mail.ToString(), CancellationToken.None);
    }
}
