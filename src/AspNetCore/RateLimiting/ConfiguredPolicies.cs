using System.Diagnostics.CodeAnalysis;
using System.Net;
using System.Net.Sockets;
using System.Security.Claims;
using System.Threading.RateLimiting;
using AspireRedis.Coordination;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.RateLimiting;

namespace AspireRedis.AspNetCore.RateLimiting;

/// <summary>Adds the policies that apply the <see cref="ConfiguredLimits"/> to each caller.</summary>
internal sealed class ConfiguredPolicies(
    ConfiguredLimits limits,
    IRateLimiters limiters,
    Func<HttpContext, string, string> hashAddress)
{
    // Changes only before the first request.
    private readonly HashSet<string> _names = [];

    /// <summary>Gets a value indicating whether the configuration has any policy.</summary>
    public bool HasAny => _names.Count > 0;

    /// <summary>Adds a policy with the name of each section. Endpoints that appear after the start can use only these names.</summary>
    public void AddSections(RateLimiterOptions options) => Add(options, limits.Names);

    /// <summary>Adds the policies that endpoints spell differently from their sections. ASP.NET Core compares names exactly.</summary>
    /// <exception cref="InvalidOperationException">A setting is missing or invalid.</exception>
    public void Start(RateLimiterOptions options, string[] required) => Add(options, limits.Start(required).Except(limits.Names));

    /// <summary>Returns the name of the policy that applies to an endpoint. As in ASP.NET Core, this is its last one.</summary>
    public static string? PolicyOf(Endpoint endpoint) => endpoint.Metadata.GetMetadata<EnableRateLimitingAttribute>()?.PolicyName;

    /// <summary>Returns true if one of these policies applies to an endpoint.</summary>
    public bool Limits([NotNullWhen(true)] Endpoint? endpoint)
        => endpoint is not null && PolicyOf(endpoint) is { } policy && _names.Contains(policy);

    private void Add(RateLimiterOptions options, IEnumerable<string> policies)
    {
        foreach (var policy in policies)
        {
            _names.Add(policy);
            options.AddPolicy(policy, context => PartitionOf(context, limits.LimitsOf(policy)));
        }
    }

    // ASP.NET Core keeps the limiter of each key, so a changed limit needs a new key.
    private RateLimitPartition<(string Caller, TimedRateLimit[] Limits)> PartitionOf(HttpContext context, TimedRateLimit[] current)
    {
        if (current.Length == 0)
        {
            return RateLimitPartition.GetNoLimiter(("", current));
        }

        return RateLimitPartition.Get((CallerOf(context), current), CreateLimiter);
    }

    private RateLimiter CreateLimiter((string Caller, TimedRateLimit[] Limits) key)
    {
        var each = Array.ConvertAll(key.Limits, limit => limiters.Create(limit, key.Caller));
        return each is [var single] ? single : new LimiterChain(each);
    }

    private string CallerOf(HttpContext context)
        => NameOf(EndpointUser.Of(context)) ?? NameOf(context.User) ?? hashAddress(context, NetworkOf(context.Connection.RemoteIpAddress));

    private static string? NameOf(ClaimsPrincipal? user)
    {
        // A name is often a display name, which several users can have.
        var subject = user?.FindFirst("sub") ?? user?.FindFirst(ClaimTypes.NameIdentifier);
        if (subject is not null)
        {
            return $"subject {subject.Issuer} {subject.Value}";
        }

        return user?.Identity?.Name is { } name ? $"user {name}" : null;
    }

    private static string NetworkOf(IPAddress? address)
    {
        if (address is not { AddressFamily: AddressFamily.InterNetworkV6, IsIPv4MappedToIPv6: false })
        {
            return $"{address?.MapToIPv4()}";
        }

        // Internet providers assign a whole /64 network to each customer, who could otherwise use many addresses to
        // avoid the limit.
        var network = address.GetAddressBytes();
        network.AsSpan(8).Clear();
        return $"{new IPAddress(network)}/64";
    }
}
