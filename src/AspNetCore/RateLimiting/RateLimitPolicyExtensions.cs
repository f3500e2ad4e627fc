using System.Net;
using System.Net.Sockets;
using System.Security.Claims;
using System.Threading.RateLimiting;
using AspireRedis.AspNetCore.RateLimiting;
using AspireRedis.Coordination.Common;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.RateLimiting;
using Microsoft.AspNetCore.Routing;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;

namespace AspireRedis.Coordination;

/// <summary>Provides extension methods that add rate limits from configuration.</summary>
public static class RateLimitPolicyExtensions
{
    /// <summary>
    /// Adds a rate limiting policy for each section in <c>RateLimits</c>. A section contains the settings of a
    /// <see cref="TokenBucketLimit"/>, and its name is the policy name for <c>RequireRateLimiting</c>. All instances of
    /// the service share the limits, but a service with another application name has its own. Each signed-in user has a
    /// separate limit. For anonymous callers, each IP address has one.
    /// </summary>
    /// <remarks>
    /// The application also needs <c>AddRedisCoordination</c>, and <c>UseRateLimiter</c> after
    /// <c>UseAuthentication</c>. The application fails to start if a section lacks a required setting, or if an
    /// endpoint requires a policy that does not exist. To disable all limits, set <c>RateLimits:Enabled</c> to false.
    /// <para>This method also keeps a limiter of .NET in <c>GlobalLimiter</c> from counting a request twice.</para>
    /// </remarks>
    /// <typeparam name="TBuilder">The type of the host builder.</typeparam>
    /// <param name="builder">The host builder.</param>
    /// <param name="hashAddress">
    /// A function that replaces an anonymous caller's IP address in the name of its Redis key, for example with a keyed
    /// hash. All instances must return the same text for an address. Null to use the address itself.
    /// </param>
    /// <returns>The same builder.</returns>
    /// <exception cref="InvalidOperationException">A section has an unknown key. The message lists the known ones.</exception>
    public static TBuilder AddRedisRateLimits<TBuilder>(
        this TBuilder builder,
        Func<HttpContext, string, string>? hashAddress = null)
        where TBuilder : IHostApplicationBuilder
    {
        ArgumentNullException.ThrowIfNull(builder);
        var section = builder.Configuration.GetSection("RateLimits");
        var isEnabled = section.GetValue("Enabled", true);
        hashAddress ??= (_, address) => address;

        builder.Services.AddRateLimiter(options => options.OnRejected = WriteRejectionAsync);
        foreach (var policy in section.GetChildren())
        {
            if (policy.GetChildren().Any())
            {
                AddPolicy(builder, policy, isEnabled, context => CallerOf(context, hashAddress));
            }
        }

        builder.Services.PostConfigure<RateLimiterOptions>(options =>
        {
            if (options.GlobalLimiter is not null)
            {
                options.GlobalLimiter = new AsyncOnlyLimiter(options.GlobalLimiter);
            }
        });
        builder.Services.AddTransient<IStartupFilter, PolicyCheck>();
        return builder;
    }

    private static ValueTask WriteRejectionAsync(OnRejectedContext context, CancellationToken cancellationToken)
    {
        var problem = context.Lease.RateLimitProblem();
        return new ValueTask(problem.ExecuteAsync(context.HttpContext));
    }

    private static void AddPolicy(
        IHostApplicationBuilder builder,
        IConfigurationSection section,
        bool isEnabled,
        Func<HttpContext, string> callerOf)
    {
        if (KnownSettings.FindErrors(section, [typeof(TokenBucketLimit)], otherSections: []).FirstOrDefault() is { } error)
        {
            throw new InvalidOperationException(error);
        }

        var limit = new TokenBucketLimit
        {
            Policy = section.Key,
            Service = builder.Environment.ApplicationName,
            TokenLimit = 0,
            TokensPerPeriod = 0,
        };
        section.Bind(limit);

        builder.Services.AddOptions<RateLimiterOptions>().Configure<IRateLimiters>((options, limiters) =>
        {
            Validate(limit, section.Path, limiters);
            if (isEnabled)
            {
                options.AddPolicy(
                    section.Key,
                    context => RateLimitPartition.Get(callerOf(context), caller => limiters.Create(limit, caller)));
            }
            else
            {
                options.AddPolicy(section.Key, _ => RateLimitPartition.GetNoLimiter(""));
            }
        });
    }

    /// <exception cref="InvalidOperationException">A setting is missing or out of range.</exception>
    private static void Validate(TokenBucketLimit limit, string section, IRateLimiters limiters)
    {
        try
        {
            limiters.Create(limit, "").Dispose();
        }
        catch (ArgumentException e)
        {
            throw new InvalidOperationException(
                $"The configuration section '{section}' is not a valid rate limit: {e.Message}",
                e);
        }
    }

    private static string CallerOf(HttpContext context, Func<HttpContext, string, string> hashAddress)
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

    /// <summary>
    /// Makes the application fail at startup if a policy is missing. Otherwise, ASP.NET Core would respond to each
    /// request for the endpoint with status 500.
    /// </summary>
    private sealed class PolicyCheck(IOptions<RateLimiterOptions> options) : IStartupFilter
    {
        public Action<IApplicationBuilder> Configure(Action<IApplicationBuilder> next)
        {
            return app =>
            {
                // The endpoints do not exist before this call.
                next(app);

                var endpoints = app.ApplicationServices.GetService<EndpointDataSource>()?.Endpoints ?? [];
                foreach (var endpoint in endpoints)
                {
                    ThrowIfPolicyIsMissing(endpoint);
                }
            };
        }

        private void ThrowIfPolicyIsMissing(Endpoint endpoint)
        {
            var policy = endpoint.Metadata.GetMetadata<EnableRateLimitingAttribute>()?.PolicyName;
            if (policy is not null && !Exists(policy))
            {
                throw new InvalidOperationException(
                    $"The endpoint '{endpoint.DisplayName}' requires the rate limit '{policy}', "
                    + $"but the configuration has no section 'RateLimits:{policy}'.");
            }
        }

        private bool Exists(string policy)
        {
            try
            {
                // The options have no public list of policies, but they reject a second policy with the same name.
                options.Value.AddPolicy(policy, _ => RateLimitPartition.GetNoLimiter(""));
                return false;
            }
            catch (ArgumentException)
            {
                return true;
            }
        }
    }
}
