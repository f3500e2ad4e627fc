using System.Diagnostics;
using System.Net;

namespace AspireRedis.AppHost;

/// <summary>Places an order as a careful client does. After a 503, the order may exist, and only its idempotency key can tell.</summary>
internal static class RepeatedOrder
{
    private static readonly TimeSpan s_timeout = TimeSpan.FromMinutes(2);
    private static readonly TimeSpan s_defaultPause = TimeSpan.FromSeconds(1);

    /// <summary>Returns whether the order was placed; null if that is still unknown after two minutes.</summary>
    public static async Task<bool?> PlaceAsync(HttpClient http, string url, object order, CancellationToken token)
    {
        var key = Guid.NewGuid().ToString("N");
        var watch = Stopwatch.StartNew();
        while (watch.Elapsed < s_timeout)
        {
            using var request = new HttpRequestMessage(HttpMethod.Post, url) { Content = JsonContent.Create(order) };
            request.Headers.Add("Idempotency-Key", key);
            using var response = await TrySendAsync(http, request, token);
            if (response is not null && await IsFinalAsync(response, token))
            {
                return response.IsSuccessStatusCode;
            }
            await Task.Delay(response?.Headers.RetryAfter?.Delta ?? s_defaultPause, token);
        }
        return null;
    }

    private static async Task<bool> IsFinalAsync(HttpResponseMessage response, CancellationToken token)
    {
        if (response.StatusCode == HttpStatusCode.Conflict)
        {
            var problem = await response.Content.ReadAsStringAsync(token);
            return !problem.Contains("idempotency-key-in-use", StringComparison.Ordinal);
        }
        return response.StatusCode is < HttpStatusCode.InternalServerError and not HttpStatusCode.TooManyRequests;
    }

    private static async Task<HttpResponseMessage?> TrySendAsync(HttpClient http, HttpRequestMessage request, CancellationToken token)
    {
        try
        {
            return await http.SendAsync(request, token);
        }
        catch (HttpRequestException)
        {
            return null;
        }
    }
}
