using System.Net.Sockets;
using System.Threading.Channels;

namespace AspireRedis.Topology;

/// <summary>One proxied TCP connection of a <see cref="RegionLink"/>.</summary>
internal sealed class LinkedConnection(RegionLink link, Socket client, RedisAddress target)
{
    private const int BufferSize = 64 * 1024;

    // The maximum number of buffers in transit. The limit is high enough for 100 MB/s with a latency of 160 ms.
    private const int MaxBuffersInTransit = 256;

    /// <summary>Forwards data until one side closes the connection or the link is disposed. Never throws.</summary>
    public async Task RunAsync(CancellationToken stopping)
    {
        using var clientScope = client;
        using var server = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        using var ended = CancellationTokenSource.CreateLinkedTokenSource(stopping);
        client.NoDelay = true;
        server.NoDelay = true;
        try
        {
            await link.WaitForArrivalAsync(Environment.TickCount64, 0, ended.Token);
            await server.ConnectAsync(target.EndPoint, ended.Token);
            await Task.WhenAll(ForwardAsync(client, server, ended), ForwardAsync(server, client, ended));
        }
        catch (Exception e) when (e is SocketException or OperationCanceledException)
        {
            client.LingerState = new LingerOption(true, 0);
        }
    }

    private async Task ForwardAsync(Socket from, Socket to, CancellationTokenSource ended)
    {
        var inTransit = Channel.CreateBounded<Packet>(MaxBuffersInTransit);
        var sending = SendAsync(inTransit.Reader, to, ended);
        var buffer = new byte[BufferSize];
        try
        {
            int count;
            do
            {
                count = await from.ReceiveAsync(buffer, ended.Token);
                var packet = new Packet(Environment.TickCount64, buffer[..count]);
                await inTransit.Writer.WriteAsync(packet, ended.Token);
            }
            while (count > 0);
        }
        catch (SocketException)
        {
            // One side has reset the connection. While the link is cut, the other side must not notice the reset.
            await link.WaitForArrivalAsync(Environment.TickCount64, 0, ended.Token);
            await ended.CancelAsync();
        }
        finally
        {
            inTransit.Writer.TryComplete();
        }

        await sending;
    }

    private async Task SendAsync(ChannelReader<Packet> inTransit, Socket to, CancellationTokenSource ended)
    {
        try
        {
            await foreach (var (sentAt, bytes) in inTransit.ReadAllAsync(ended.Token))
            {
                await link.WaitForArrivalAsync(sentAt, bytes.Length, ended.Token);
                if (bytes.Length == 0)
                {
                    to.Shutdown(SocketShutdown.Send);
                }

                for (var sent = 0; sent < bytes.Length;)
                {
                    sent += await to.SendAsync(bytes.AsMemory(sent), ended.Token);
                }
            }
        }
        catch (SocketException)
        {
            await ended.CancelAsync();
            throw;
        }
    }

    /// <summary>Data in transit. No data means that the sender has closed its side.</summary>
    private sealed record Packet(long SentAt, byte[] Bytes);
}
