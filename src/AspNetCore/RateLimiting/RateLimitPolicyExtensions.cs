using AspireRedis.AspNetCore.RateLimiting;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.RateLimiting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;

namespace AspireRedis.Coordination;

/// <summary>Provides extension methods that add rate limits from configuration.</summary>
public static class RateLimitPolicyExtensions
{
    /// <summary>
    /// Adds a rate limiting policy for each section in <c>RateLimits</c>. A section contains the settings of a
    /// <see cref="TokenBucketLimit"/> or a <see cref="SlidingWindowLimit"/>, or a list of such limits that all apply. Its name
    /// is the policy name for <c>RequireRateLimiting</c>. All instances of the service share the limits, but a service with
    /// another application name has its own. Each signed-in user has a separate limit, also if the endpoint has its own
    /// authentication scheme. For anonymous callers, each IP address has one.
    /// </summary>
    /// <remarks>
    /// The application also needs <c>AddRedisCoordination</c>, and <c>UseRateLimiter</c> after
    /// <c>UseAuthentication</c>. The application fails to start if a section lacks a required setting, or if an
    /// endpoint requires a policy that does not exist. To disable all limits, set <c>RateLimits:Enabled</c> to false.
    /// A changed limit applies when the configuration is reloaded. If it is invalid, an error is logged, and the old limit stays.
    /// <para>
    /// With this method, a named policy that you add in code also answers with status 429 and <c>Retry-After</c>. A limiter of
    /// .NET in <c>GlobalLimiter</c> does not count a request twice.
    /// </para>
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
        foreach (var section in ConfiguredLimits.ListSections(builder.Configuration))
        {
            LimitSettings.ThrowIfUnknown(section);
        }

        hashAddress ??= (_, address) => address;
        builder.Services.AddRateLimiter(options =>
        {
            options.OnRejected = WriteRejectionAsync;

            // ASP.NET Core skips OnRejected for a policy without a name.
            options.RejectionStatusCode = StatusCodes.Status429TooManyRequests;
        });
        builder.Services.AddSingleton(services => ActivatorUtilities.CreateInstance<ConfiguredLimits>(services, NameOf(services)));
        builder.Services.AddSingleton(services => ActivatorUtilities.CreateInstance<ConfiguredPolicies>(services, hashAddress));
        builder.Services.AddOptions<RateLimiterOptions>()
            .Configure<ConfiguredPolicies>((options, policies) => policies.AddSections(options));
        builder.Services.PostConfigure<RateLimiterOptions>(options =>
        {
            if (options.GlobalLimiter is not null)
            {
                options.GlobalLimiter = new AsyncOnlyLimiter(options.GlobalLimiter);
            }
        });
        builder.Services.AddTransient<IStartupFilter, PolicyCheck>();
        return builder;

        string NameOf(IServiceProvider services)
        {
            var deployment = builder.Services.DeploymentNames() is [var first, ..] ? first : null;
            var options = services.GetRequiredService<IOptionsMonitor<RedisCoordinationOptions>>().Get(deployment);
            return options.ApplicationName ?? builder.Environment.ApplicationName;
        }
    }

    private static ValueTask WriteRejectionAsync(OnRejectedContext context, CancellationToken cancellationToken)
    {
        var problem = context.Lease.RateLimitProblem();
        return new ValueTask(problem.ExecuteAsync(context.HttpContext));
    }
}
