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
    /// <summary>Adds a policy with the name of each section. Endpoints that appear after the start can use only these names.</summary>
    public void AddSections(RateLimiterOptions options) => Add(options, limits.Names);

    /// <summary>Adds the policies that endpoints spell differently from their sections. ASP.NET Core compares names exactly.</summary>
    /// <exception cref="InvalidOperationException">A setting is missing or invalid.</exception>
    public void Start(RateLimiterOptions options, string[] required) => Add(options, limits.Start(required).Except(limits.Names));

    private void Add(RateLimiterOptions options, IEnumerable<string> policies)
    {
        foreach (var policy in policies)
        {
            options.AddPolicy(policy, context => PartitionOf(context, limits.LimitOf(policy)));
        }
    }

    // ASP.NET Core keeps the limiter of each key, so a changed limit needs a new key.
    private RateLimitPartition<(string Caller, TokenBucketLimit? Limit)> PartitionOf(HttpContext context, TokenBucketLimit? limit)
    {
        if (limit is null)
        {
            return RateLimitPartition.GetNoLimiter<(string, TokenBucketLimit?)>(("", null));
        }

        return RateLimitPartition.Get<(string Caller, TokenBucketLimit? Limit)>(
            (CallerOf(context), limit),
            key => limiters.Create(limit, key.Caller));
    }

    private string CallerOf(HttpContext context)
    {
        // A name is often a display name, which several users can have.
        var subject = context.User.FindFirst("sub") ?? context.User.FindFirst(ClaimTypes.NameIdentifier);
        if (subject is not null)
        {
            return $"subject {subject.Issuer} {subject.Value}";
        }

        if (context.User.Identity?.Name is { } user)
        {
            return $"user {user}";
        }

        return hashAddress(context, NetworkOf(context.Connection.RemoteIpAddress));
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
