using System.Net.Sockets;
using System.Text;
using AspireRedis.Harness;
using AspireRedis.Shop.Tests.Support;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Fuzzing.Targets;

/// <summary>
/// HTTP requests to one of the shop's services, which runs in this process. The input consists of a line with the method and path, the
/// headers, an empty line and the body. Server errors such as status 500 are bugs, except for status 503.
/// </summary>
internal abstract class HttpTarget : IFuzzTarget
{
    // Both targets share the services, because Orders.Api calls Inventory.Api.
    private static readonly Lazy<LocalShop> s_shop = new(() => StartAsync().GetAwaiter().GetResult());

    // Keeps the server running. It exits if the garbage collector closes the pipe to its watchdog.
    private static OwnServers? s_redis;

    public abstract string Name { get; }

    public void Read(byte[] input)
    {
        var end = input.AsSpan().IndexOf("\n\n"u8) is var at and >= 0 ? at : input.Length;
        var body = input.AsSpan(Math.Min(end + 2, input.Length));
        using var client = new TcpClient();
        client.Connect("127.0.0.1", PortIn(s_shop.Value));
        using var stream = client.GetStream();
        var lines = Encoding.Latin1.GetString(input, 0, end).Split('\n');
        // Uses the API key that this path requires. Otherwise, the service would reject the request without parsing it.
        var isOfService = lines[0].Contains("/reservations/", StringComparison.Ordinal);
        var key = isOfService ? ShopKeys.Service : ShopKeys.Operator;
        // Always sends the correct length, because the web server, which is not under test, is responsible for checking it.
        stream.Write(Encoding.Latin1.GetBytes(
            $"{lines[0]} HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {key}\r\nConnection: close\r\nContent-Length: {body.Length}\r\n"
            + string.Concat(lines.Skip(1).Select(line => $"{line}\r\n")) + "\r\n"));
        stream.Write(body);
        Check(stream);
    }

    protected abstract int PortIn(LocalShop shop);

    /// <summary>Starts both services with their own Redis server. They run until the process exits.</summary>
    private static async Task<LocalShop> StartAsync()
    {
        s_redis = await OwnServers.StartAsync();
        // Logs nothing, because the log of millions of requests would fill the memory.
        var shop = new LocalShop(s_redis.ConnectionString,
            HostedService.Options(services => services.RemoveAll<ILoggerProvider>()) with { MailDirectory = s_redis.Redis.Directory });
        await Task.WhenAll(shop.Inventory[0].StartAsync(), shop.Orders[0].StartAsync());
        return shop;
    }

    private static void Check(NetworkStream stream)
    {
        var buffer = new byte[4096];
        var length = 0;
        try
        {
            // Reads only the headers, because event streams never end.
            while (length < buffer.Length && buffer.AsSpan(0, length).IndexOf("\r\n\r\n"u8) < 0
                && stream.Read(buffer, length, buffer.Length - length) is var read and > 0)
            {
                length += read;
            }
        }
        catch (IOException)
        {
            // The server can close the connection before it has read the whole request.
        }
        var answer = Encoding.Latin1.GetString(buffer, 0, length);
        // A service returns 503 if Redis or the other service does not respond in time, for example on a busy machine.
        if (answer.StartsWith("HTTP/1.1 5", StringComparison.Ordinal) && !answer.StartsWith("HTTP/1.1 503", StringComparison.Ordinal))
        {
            throw new FindingException(answer);
        }
    }
}

/// <summary>HTTP requests to Orders.Api.</summary>
internal sealed class OrdersHttpTarget : HttpTarget
{
    public override string Name => "http-orders";

    protected override int PortIn(LocalShop shop) => shop.Orders[0].Port;
}

/// <summary>HTTP requests to Inventory.Api.</summary>
internal sealed class InventoryHttpTarget : HttpTarget
{
    public override string Name => "http-inventory";

    protected override int PortIn(LocalShop shop) => shop.Inventory[0].Port;
}
