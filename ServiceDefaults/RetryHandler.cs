using System.Net;
using System.Net.Sockets;
using Microsoft.Extensions.ServiceDiscovery;
using Polly;
using Polly.Timeout;

namespace AspireRedis.ServiceDefaults;

/// <summary>Finds the addresses of a service, and sends each attempt of a request to the next one.</summary>
/// <remarks>
/// With <c>AddServiceDiscovery</c>, all requests share one round-robin order, so a retry often reaches the same instance again.
/// </remarks>
internal sealed class RetryHandler(ServiceEndpointResolver resolver) : DelegatingHandler
{
    public static readonly HttpRequestOptionsKey<CancellationToken> StopRetries = new("StopRetries");

    private uint _requests;

    public static bool IsTimeout(Exception? failure)
    {
        var isConnectTimeout = failure is OperationCanceledException { InnerException: TimeoutException };
        return isConnectTimeout || failure is TimeoutRejectedException;
    }

    /// <summary>Returns the last response. Throws only if no attempt has got one.</summary>
    protected override async Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
    {
        var original = request.RequestUri!;
        var plan = new RetryPlan(await ResolveAsync(original, cancellationToken));
        HttpResponseMessage? lastResponse = null;
        try
        {
            while (true)
            {
                request.RequestUri = plan.Address;
                var outcome = await TrySendAsync(request, cancellationToken);
                if (outcome.Result is { } response)
                {
                    lastResponse?.Dispose();
                    lastResponse = response;
                }

                if (await WaitForRetryAsync(request, plan.Advance(outcome.Result), cancellationToken))
                {
                    continue;
                }

                if (lastResponse is null)
                {
                    outcome.ThrowIfException();
                }
                return lastResponse!;
            }
        }
        catch
        {
            lastResponse?.Dispose();
            throw;
        }
        finally
        {
            request.RequestUri = original;
        }
    }

    /// <summary>Returns true when the next attempt may begin, or false if there is none.</summary>
    private static async Task<bool> WaitForRetryAsync(HttpRequestMessage request, TimeSpan? pause, CancellationToken cancellationToken)
    {
        // The services send each other only idempotent PUT and DELETE requests.
        var isRepeatable = request.Method != HttpMethod.Post && request.Method != HttpMethod.Patch;
        if (!isRepeatable || pause is null)
        {
            return false;
        }

        request.Options.TryGetValue(StopRetries, out var stopRetries);
        using var waiting = CancellationTokenSource.CreateLinkedTokenSource(stopRetries, cancellationToken);
        await Task.Delay(pause.Value, waiting.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return !waiting.IsCancellationRequested;
    }

    private static Uri AddressOf(Uri url, EndPoint instance)
    {
        // An address from the configuration is a URL. For any other name, service discovery returns only the host and the port.
        var scheme = url.Scheme.Split('+')[0];
        var address = instance switch
        {
            DnsEndPoint name => new UriBuilder(scheme, name.Host, name.Port > 0 ? name.Port : url.Port),
            IPEndPoint ip => new UriBuilder(scheme, ip.Address.ToString(), ip.Port > 0 ? ip.Port : url.Port),
            _ => new UriBuilder(instance.ToString()!),
        };
        return new Uri(address.Uri.AbsoluteUri.TrimEnd('/') + url.PathAndQuery);
    }

    /// <summary>Returns the URL at each instance. Requests take turns to begin with each of them.</summary>
    private async ValueTask<Uri[]> ResolveAsync(Uri url, CancellationToken cancellationToken)
    {
        var service = await resolver.GetEndpointsAsync(url.GetLeftPart(UriPartial.Authority), cancellationToken);
        var addresses = service.Endpoints.Select(instance => AddressOf(url, instance.EndPoint)).Distinct().ToArray();
        var first = (int)(Interlocked.Increment(ref _requests) % addresses.Length);
        return [.. addresses[first..], .. addresses[..first]];
    }

    private async Task<Outcome<HttpResponseMessage>> TrySendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
    {
        try
        {
            return Outcome.FromResult(await base.SendAsync(request, cancellationToken));
        }
        catch (Exception e) when (IsTimeout(e) || e is HttpRequestException or SocketException or ExecutionRejectedException)
        {
            return Outcome.FromException<HttpResponseMessage>(e);
        }
    }
}
