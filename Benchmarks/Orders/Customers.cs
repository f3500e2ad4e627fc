using System.Diagnostics;
using System.Net;

namespace AspireRedis.Benchmarks.Orders;

/// <summary>Places the same orders in each shop.</summary>
internal sealed class Customers : IDisposable
{
    /// <summary>The number of products that are ordered in turns.</summary>
    public const int Products = 20;

    private readonly HttpClient _http = new();
    private int _orders;

    public static string Sku(int product) => $"P-{product}";

    /// <summary>Orders for a given time, and then waits until the shop has done all work for these orders.</summary>
    /// <param name="url">The endpoint for orders.</param>
    /// <param name="customers">The number of concurrent customers.</param>
    /// <param name="length">The time during which customers order.</param>
    /// <param name="settleAsync">Waits until the given number of orders have their emails, and all events are handled.</param>
    public async Task<OrderRound> RunRoundAsync(Uri url, int customers, TimeSpan length, Func<int, Task> settleAsync)
    {
        var clock = Stopwatch.StartNew();
        var times = await Round.RunAsync(customers, length, _ => OrderAsync(url));
        var ordering = clock.Elapsed;
        await settleAsync(times.Count);
        return new OrderRound(times, ordering, clock.Elapsed);
    }

    public void Dispose() => _http.Dispose();

    /// <summary>Places one order with an idempotency key, as a real client does. Checks that the response has status 201.</summary>
    private async Task OrderAsync(Uri url)
    {
        var product = Interlocked.Increment(ref _orders) % Products;
        using var request = new HttpRequestMessage(HttpMethod.Post, url);
        request.Headers.Add("Idempotency-Key", Guid.NewGuid().ToString());
        request.Content = JsonContent.Create(new
        {
            userId = "alice",
            email = "alice@example.org",
            lines = new[] { new { sku = Sku(product), quantity = 1 } },
        });
        using var answer = await _http.SendAsync(request);
        if (answer.StatusCode != HttpStatusCode.Created)
        {
            throw new InvalidOperationException(
                $"An order was answered with {(int)answer.StatusCode}: {await answer.Content.ReadAsStringAsync()}");
        }
    }
}
