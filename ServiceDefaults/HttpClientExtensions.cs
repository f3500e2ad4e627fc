using Microsoft.Extensions.Http.Resilience;
using Microsoft.Extensions.ServiceDiscovery;
using Polly;

namespace AspireRedis.ServiceDefaults;

/// <summary>Adds the HTTP clients for the shop's services.</summary>
public static class HttpClientExtensions
{
    /// <summary>The maximum duration of a request to another service, including all retries.</summary>
    public static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(30);

    // Longer than a request may wait for a new Redis primary, because an instance that waits for Redis is not faulty.
    private static readonly TimeSpan s_attemptTimeout = TimeSpan.FromSeconds(8);

    /// <summary>Adds a named client for one of the shop's other services.</summary>
    /// <param name="services">The services.</param>
    /// <param name="service">The name of the other service in service discovery.</param>
    /// <param name="name">The name of the client; null for the service's name. Clients share no connections or circuit breakers.</param>
    public static IHttpClientBuilder AddServiceClient(this IServiceCollection services, string service, string? name = null)
    {
        var http = services.AddHttpClient(name ?? service, client => client.BaseAddress = new Uri($"https+http://{service}"));
        // After service discovery, each instance has its own circuit breaker. An instance that hangs therefore does not block requests
        // to the other ones.
        http.AddResilienceHandler("instance", ConfigureInstance).SelectPipelineByAuthority();
        return http;
    }

    /// <summary>Prevents further attempts of a request after a token is cancelled. The running attempt continues.</summary>
    /// <param name="request">The request, before it is sent.</param>
    /// <param name="cancellationToken">The token that ends the retries. The caller then gets the outcome of the last attempt.</param>
    public static void StopRetriesOn(this HttpRequestMessage request, CancellationToken cancellationToken)
        => request.Options.Set(RetryHandler.StopRetries, cancellationToken);

    internal static void AddHttpClientDefaults(this IHostApplicationBuilder builder)
    {
        // Polly logs each timeout with a long stack trace. If an instance hangs, these log entries would slow down all requests.
        // A request that finally fails is logged with its reason.
        builder.Logging.AddFilter("Polly", LogLevel.None);
        builder.Services.ConfigureHttpClientDefaults(http =>
        {
            // Traces already record each request.
            http.RemoveAllLoggers();
            http.UseSocketsHttpHandler(static (handler, _) =>
            {
                // The address of a container that was just stopped does not respond at all.
                handler.ConnectTimeout = TimeSpan.FromSeconds(2);
                // The services do not use cookies or redirects, and checking for them slows down every request.
                handler.UseCookies = false;
                handler.AllowAutoRedirect = false;
            });
            // AddStandardResilienceHandler has one circuit breaker for all instances of a service, and opens it for any 503.
            http.AddResilienceHandler("request", ConfigureRequest);
            http.AddHttpMessageHandler(services => new RetryHandler(services.GetRequiredService<ServiceEndpointResolver>()));
        });
    }

    private static void ConfigureRequest(ResiliencePipelineBuilder<HttpResponseMessage> request)
    {
        // A test's fake clock stands still while the test waits for a response.
        request.TimeProvider = TimeProvider.System;
        request.AddTimeout(RequestTimeout);
    }

    private static void ConfigureInstance(ResiliencePipelineBuilder<HttpResponseMessage> instance)
    {
        instance.AddCircuitBreaker(new HttpCircuitBreakerStrategyOptions
        {
            // Only timeouts count. If status 503 counted, one contended product or one lost shard would block the requests for all
            // products. In Kubernetes, all pods share one address, so one sick pod would block the healthy ones too.
            ShouldHandle = static args => ValueTask.FromResult(RetryHandler.IsTimeout(args.Outcome.Exception)),
            FailureRatio = 0.9,
            MinimumThroughput = 3,
            // Shorter than the timeout, so that responses from before the instance started to hang do not count.
            SamplingDuration = TimeSpan.FromSeconds(5),
        });
        instance.AddTimeout(s_attemptTimeout);
    }
}
