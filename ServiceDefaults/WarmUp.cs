using System.Net;
using System.Text.Json;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;

namespace AspireRedis.ServiceDefaults;

/// <summary>Runs the code of a service's most important request without changing any data. See <see cref="WarmUp"/>.</summary>
public interface IWarmUp
{
    /// <summary>Runs the code once.</summary>
    /// <param name="warmUp">The object that sends requests to this service.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    Task WarmUpAsync(WarmUp warmUp, CancellationToken cancellationToken);
}

/// <summary>
/// Runs the service's <see cref="IWarmUp"/> before <c>/health</c> succeeds for the first time. Without this, the first customer would wait
/// half a second while .NET compiles code and opens connections. Safe for concurrent use.
/// </summary>
public sealed class WarmUp
{
    // A single round is not enough, because .NET generates some code only when a method is called again.
    private const int Rounds = 5;

    // The warm-up may call a service that is unavailable. This must not keep the instance from becoming healthy.
    private static readonly TimeSpan s_maxWait = TimeSpan.FromSeconds(2);

    private readonly IServiceProvider _services;
    private readonly Lazy<Task> _run;

    internal WarmUp(IServiceProvider services)
    {
        _services = services;
        _run = new(() => Task.WhenAny(RunAsync(), Task.Delay(s_maxWait)));
    }

    /// <summary>Gets or sets the service's middleware and endpoints.</summary>
    internal RequestDelegate Pipeline { get; set; } = null!;

    /// <summary>Passes a request to this service's middleware. The request must refer to something that does not exist.</summary>
    /// <param name="method">The HTTP method.</param>
    /// <param name="path">The path of the endpoint.</param>
    /// <param name="body">The object to send as JSON.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="HttpRequestException">The status of the response is not 404.</exception>
    public async Task SendAsync(string method, string path, object body, CancellationToken cancellationToken)
    {
        await using var scope = _services.CreateAsyncScope();
        var context = new DefaultHttpContext { RequestServices = scope.ServiceProvider, RequestAborted = cancellationToken };
        // No client has this address, so the request does not count toward a customer's rate limit.
        context.Connection.RemoteIpAddress = IPAddress.Any;
        context.Features.Set<IHttpRequestBodyDetectionFeature>(new HasBody());
        (context.Request.Method, context.Request.Path, context.Request.ContentType) = (method, path, "application/json; charset=utf-8");
        var access = _services.GetRequiredService<IOptionsMonitor<AccessOptions>>().CurrentValue;
        context.Request.Headers.Authorization = $"Bearer {access.ServiceKey}";
        context.Request.Body = new MemoryStream(JsonSerializer.SerializeToUtf8Bytes(body, JsonSerializerOptions.Web));
        await Pipeline(context);
        if (context.Response.StatusCode != StatusCodes.Status404NotFound)
        {
            throw new HttpRequestException($"The warm-up expected status 404 for {method} {path}, but got {context.Response.StatusCode}.");
        }
    }

    /// <summary>Writes a response and discards it. Use this for responses that the service sends only after changing data.</summary>
    /// <param name="result">The response.</param>
    public Task RespondAsync(IResult result) => result.ExecuteAsync(new DefaultHttpContext { RequestServices = _services });

    /// <summary>Starts the warm-up at the first call, and waits for it for up to two seconds.</summary>
    internal Task RunOnceAsync() => _run.Value;

    private async Task RunAsync()
    {
        var logger = _services.GetRequiredService<ILogger<WarmUp>>();
        try
        {
            var stopping = _services.GetRequiredService<IHostApplicationLifetime>().ApplicationStopping;
            for (var round = 0; round < Rounds; round++)
            {
                await Task.WhenAll(_services.GetServices<IWarmUp>().Select(warmUp => warmUp.WarmUpAsync(this, stopping)));
            }
        }
        catch (Exception e)
        {
            logger.LogDebug(e, "The warm-up failed, so the first requests will be slower.");
        }
    }

    private sealed class HasBody : IHttpRequestBodyDetectionFeature
    {
        public bool CanHaveBody => true;
    }
}
