using System.Net.Http.Headers;
using System.Security.Cryptography;
using System.Text;

namespace AspireRedis.Harness;

/// <summary>The API keys of this test run, and HTTP clients that send them.</summary>
public static class ShopKeys
{
    /// <summary>Gets the operators' API key.</summary>
    public static string Operator { get; } = RandomNumberGenerator.GetHexString(40);

    /// <summary>Gets the API key that the shop's services use to call each other.</summary>
    public static string Service { get; } = RandomNumberGenerator.GetHexString(40);

    /// <summary>Gets the secret with which the services hash addresses, in all regions.</summary>
    public static string PseudonymSecret { get; } = RandomNumberGenerator.GetHexString(40);

    /// <summary>Returns the hash of a key, as the settings of a service contain it.</summary>
    public static string HashOf(string key) => Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(key)));

    /// <summary>
    /// Creates a client that is authorized for all endpoints. It sends the API key that each path requires. Like a customer, it places
    /// orders without a key.
    /// </summary>
    /// <param name="address">The base address of the service, or null if all requests use absolute addresses.</param>
    /// <param name="timeout">The request timeout. Default 100 s.</param>
    /// <param name="handler">The handler that sends the requests, or null for a new one.</param>
    public static HttpClient NewClient(Uri? address = null, TimeSpan? timeout = null, HttpMessageHandler? handler = null)
        => new(new Handler(handler ?? new SocketsHttpHandler())) { BaseAddress = address, Timeout = timeout ?? TimeSpan.FromSeconds(100) };

    private static string? KeyFor(HttpRequestMessage request) => request.RequestUri!.AbsolutePath switch
    {
        "/orders" when request.Method == HttpMethod.Post => null,
        var path when path.StartsWith("/reservations/", StringComparison.Ordinal) => Service,
        _ => Operator,
    };

    private sealed class Handler(HttpMessageHandler inner) : DelegatingHandler(inner)
    {
        protected override Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
        {
            if (request.Headers.Authorization is null && KeyFor(request) is { } key)
            {
                request.Headers.Authorization = new AuthenticationHeaderValue("Bearer", key);
            }
            return base.SendAsync(request, cancellationToken);
        }
    }
}
