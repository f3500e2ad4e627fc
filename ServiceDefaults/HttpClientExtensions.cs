using System.Net;
using System.Net.Sockets;
using Microsoft.Extensions.Http.Resilience;
using Polly;
using Polly.Retry;
using Polly.Timeout;

namespace AspireRedis.ServiceDefaults;

/// <summary>Adds the HTTP clients for the shop's services.</summary>
public static class HttpClientExtensions
{
    /// <summary>The maximum duration of a request to another service, including all retries.</summary>
    public static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(30);

    // Each error response has cost the other service some work.
    private const int MaxErrorResponses = 4;

    // An attempt at a stopped instance costs nothing. Concurrent requests share the round-robin order, so while one of two
    // instances is down, each attempt of a request picks that one with a probability of one half.
    private const int MaxAttempts = 30;
    private const int AttemptsPerPause = 5;

    private static readonly TimeSpan s_pause = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan s_maxPause = TimeSpan.FromSeconds(1);
    private static readonly HttpRequestOptionsKey<CancellationToken> s_stopRetries = new("StopRetries");
    private static readonly ResiliencePropertyKey<int> s_errorResponses = new("ErrorResponses");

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
        => request.Options.Set(s_stopRetries, cancellationToken);

    internal static void AddHttpClientDefaults(this IHostApplicationBuilder builder)
    {
        // Polly logs each retry and timeout with a long stack trace. If an instance hangs, these log entries would slow down all requests.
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
            http.AddServiceDiscovery();
        });
    }

    private static void ConfigureRequest(ResiliencePipelineBuilder<HttpResponseMessage> request)
    {
        // A test's fake clock stands still while the test waits for a response, so a retry would never start.
        request.TimeProvider = TimeProvider.System;
        var retry = new RetryStrategyOptions<HttpResponseMessage>
        {
            MaxRetryAttempts = MaxAttempts - 1,
            // Polly's own delay could not end when the caller leaves.
            Delay = TimeSpan.Zero,
            ShouldHandle = WaitForRetryAsync,
        };
        request.AddTimeout(RequestTimeout).AddRetry(retry);
    }

    /// <summary>Returns true when the next attempt may begin, or false if the caller gets the outcome of this one.</summary>
    private static async ValueTask<bool> WaitForRetryAsync(RetryPredicateArguments<HttpResponseMessage> attempt)
    {
        // The services send each other only idempotent PUT and DELETE requests.
        var request = attempt.Context.GetRequestMessage()!;
        var isRepeatable = request.Method != HttpMethod.Post && request.Method != HttpMethod.Patch;
        if (!isRepeatable || PauseAfter(attempt) is not { } pause)
        {
            return false;
        }

        request.Options.TryGetValue(s_stopRetries, out var stopRetries);
        using var waiting = CancellationTokenSource.CreateLinkedTokenSource(stopRetries, attempt.Context.CancellationToken);
        await Task.Delay(pause, waiting.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return !waiting.IsCancellationRequested;
    }

    /// <summary>Returns the pause before the next attempt, or null if there is none.</summary>
    private static TimeSpan? PauseAfter(RetryPredicateArguments<HttpResponseMessage> attempt)
    {
        var attempts = attempt.AttemptNumber + 1;
        if (attempts == MaxAttempts)
        {
            return null;
        }
        if (HasNotAnswered(attempt.Outcome.Exception))
        {
            // Most retries go to the next instance at once. The pauses give a restarting instance some time.
            return attempts % AttemptsPerPause == 0 ? s_pause : TimeSpan.Zero;
        }
        if (attempt.Outcome.Result is not { } response || !IsWorthRepeating(attempt.Outcome))
        {
            return null;
        }

        var errorResponses = attempt.Context.Properties.GetValue(s_errorResponses, 0) + 1;
        attempt.Context.Properties.Set(s_errorResponses, errorResponses);
        if (errorResponses == MaxErrorResponses)
        {
            return null;
        }

        // An order holds its permit while it waits to retry. For a longer delay, the customer must retry instead.
        var pause = response.Headers.RetryAfter?.Delta ?? s_pause;
        return pause <= s_maxPause ? pause : null;
    }

    private static void ConfigureInstance(ResiliencePipelineBuilder<HttpResponseMessage> instance)
    {
        instance.AddCircuitBreaker(new HttpCircuitBreakerStrategyOptions
        {
            // An instance that responds is available, so only timeouts count. If status 503 counted, a single contended product could
            // block the requests for all products.
            ShouldHandle = static args => ValueTask.FromResult(IsTimeout(args.Outcome.Exception)),
            FailureRatio = 0.9,
            MinimumThroughput = 3,
            // Shorter than the timeout, so that responses from before the instance started to hang do not count.
            SamplingDuration = TimeSpan.FromSeconds(5),
        });
        instance.AddTimeout(s_attemptTimeout);
    }

    private static bool IsWorthRepeating(Outcome<HttpResponseMessage> outcome)
    {
        // A rate limit applies to the visitor, who should receive the response immediately.
        var isRateLimited = outcome.Result?.StatusCode == HttpStatusCode.TooManyRequests;
        return !isRateLimited && HttpClientResiliencePredicates.IsTransient(outcome);
    }

    private static bool HasNotAnswered(Exception? failure)
        => IsTimeout(failure) || failure is HttpRequestException or SocketException or ExecutionRejectedException;

    private static bool IsTimeout(Exception? failure)
    {
        var isConnectTimeout = failure is OperationCanceledException { InnerException: TimeoutException };
        return isConnectTimeout || failure is TimeoutRejectedException;
    }
}
