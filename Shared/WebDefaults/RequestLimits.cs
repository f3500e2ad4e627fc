using System.Net;
using AspireRedis.Coordination;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Http.Timeouts;
using Microsoft.AspNetCore.Server.Kestrel.Core;

namespace AspireRedis.WebDefaults;

/// <summary>Limits the size and the duration of requests, and the connections of each client.</summary>
internal static class RequestLimits
{
    public static void AddRequestLimits(this IHostApplicationBuilder builder)
    {
        var timeout = builder.Configuration.GetSetting("Requests:Timeout", TimeSpan.FromSeconds(60));
        var connections = builder.Configuration.GetSetting("Requests:MaxConnections", 10_000);
        var isBehindProxy = builder.Configuration.GetValue<bool>("ForwardedHeaders_Enabled");
        builder.Services.AddRequestTimeouts(options => options.DefaultPolicy = new RequestTimeoutPolicy { Timeout = timeout });
        builder.Services.Configure<KestrelServerOptions>(options =>
        {
            options.Limits.MaxRequestBodySize = ProblemDetailsDefaults.MaxRequestBodySize;
            if (isBehindProxy)
            {
                // Behind a proxy, all connections come from the proxy's address, so the proxy itself must limit the connections of each
                // client.
                options.Limits.MaxConcurrentConnections = connections;
            }
            else
            {
                var shares = new AddressShares(connections);
                options.ConfigureEndpointDefaults(
                    endpoint => endpoint.Use(next => connection => LimitConnectionsAsync(shares, connection, next)));
            }
            options.Limits.RequestHeadersTimeout = TimeSpan.FromSeconds(10);
            // The largest body must arrive within 16 s.
            options.Limits.MinRequestBodyDataRate = new MinDataRate(bytesPerSecond: 4096, gracePeriod: TimeSpan.FromSeconds(5));
            // HttpClient closes idle connections after 60 s. If the server closed them first, a request could be lost.
            options.Limits.KeepAliveTimeout = TimeSpan.FromSeconds(90);
        });
        builder.Services.Configure<KestrelServerOptions>(builder.Configuration.GetSection("Kestrel"));
    }

    private static async Task LimitConnectionsAsync(AddressShares shares, ConnectionContext connection, ConnectionDelegate next)
    {
        using var place = shares.TryTake((connection.RemoteEndPoint as IPEndPoint)?.Address);
        if (place is null)
        {
            connection.Abort();
            return;
        }
        // Stores the slot, so that UseAccessControl can release it if the connection comes from one of the shop's services.
        connection.Features.Set(place);
        await next(connection);
    }
}
