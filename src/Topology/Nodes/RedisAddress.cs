using System.Net;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Topology;

/// <summary>The address at which a Redis node listens.</summary>
/// <param name="Host">The IP address. Host names do not work, because the Sentinels are configured not to resolve them.</param>
/// <param name="Port">The TCP port.</param>
internal readonly record struct RedisAddress(string Host, int Port)
{
    public IPEndPoint EndPoint => new(IPAddress.Parse(Host), Port);

    /// <summary>Returns a client for the node at this address.</summary>
    /// <param name="login">The credentials; null for none.</param>
    /// <param name="tls">The TLS settings; null for plain text.</param>
    /// <param name="timeout">The timeout for connecting and for each command; null means 5 seconds.</param>
    public NodeLink Link(RedisLogin? login, RedisTls? tls, TimeSpan? timeout = null)
    {
        var options = new ConfigurationOptions
        {
            User = login?.User,
            Password = login?.Password,
            Ssl = tls is not null,
            SslClientAuthenticationOptions = host => tls!.Client.OptionsFor(tls.HostName ?? host),
        };
        return new(EndPoint, EndPoint, options, timeout ?? TimeSpan.FromSeconds(5));
    }

    /// <summary>Connects to the node at this address, runs one command, and disconnects.</summary>
    public async Task<object?> ExecuteAsync(
        RedisLogin? login,
        RedisTls? tls,
        CancellationToken token,
        params object[] command)
    {
        await using var link = Link(login, tls);
        return await link.ExecuteAsync(token, command);
    }

    /// <summary>Returns the address in the format of a connection string.</summary>
    /// <returns><c>host:port</c>, with brackets around an IPv6 address.</returns>
    public override string ToString()
    {
        var isIPv6 = Host.Contains(':', StringComparison.Ordinal);
        return isIPv6 ? $"[{Host}]:{Port}" : $"{Host}:{Port}";
    }
}
