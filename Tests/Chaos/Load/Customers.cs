using System.Diagnostics;
using System.Globalization;
using System.Net;
using System.Net.Sockets;
using System.Text.Json;
using System.Text.Json.Nodes;
using AspireRedis.Chaos.Checking;
using AspireRedis.Harness;

namespace AspireRedis.Chaos.Load;

/// <summary>
/// Simulates customers who arrive at a constant rate, even if the shop does not respond. Each customer has an idempotency key, and retries
/// with this key on any instance until the outcome is known. Customers obey <c>Retry-After</c>.
/// </summary>
/// <param name="orders">The addresses of the Orders.Api instances.</param>
/// <param name="assortment">The products on sale.</param>
/// <param name="history">Records the requests and their results.</param>
/// <param name="seed">The random seed for the purchases.</param>
/// <param name="rate">The number of new customers per second.</param>
/// <param name="readiness">The load balancer that selects ready instances, or null to use all instances.</param>
internal sealed class Customers(
    IReadOnlyList<Uri> orders, Assortment assortment, History history, int seed, int rate, Readiness? readiness = null) : IDisposable
{
    /// <summary>The default number of new customers per second.</summary>
    public const int DefaultRate = 20;

    // One in this many customers requests durability level "region".
    private const int AskingForRegion = 5;

    private static readonly TimeSpan s_attempt = TimeSpan.FromSeconds(12);
    private static readonly TimeSpan s_step = TimeSpan.FromMilliseconds(10);
    private static readonly TimeSpan s_pause = TimeSpan.FromMilliseconds(250);

    private readonly HttpClient _http =
        new(new SocketsHttpHandler { PooledConnectionLifetime = TimeSpan.FromSeconds(30) }) { Timeout = s_attempt };
    private readonly Random _random = new(seed);
    private volatile bool _asksForRegion;
    private int _waiting;

    /// <summary>
    /// Gets or sets whether some customers request durability level "region", which means that the order must reach the standby region
    /// before the response. A change also applies to customers who are already retrying.
    /// </summary>
    public bool AsksForRegion
    {
        get => _asksForRegion;
        set => _asksForRegion = value;
    }

    /// <summary>Gets or sets the number of new customers per second.</summary>
    public int Rate { get; set; } = rate;

    /// <summary>Gets or sets the time after which a new customer stops retrying.</summary>
    /// <remarks>The order may then exist or not, and the checker accepts both.</remarks>
    public TimeSpan Patience { get; set; } = TimeSpan.FromSeconds(45);

    /// <summary>Gets the number of customers who have arrived, and have neither a final answer nor given up.</summary>
    public int Waiting => Volatile.Read(ref _waiting);

    /// <summary>Creates customers until cancelled, and then waits until the last customer has finished.</summary>
    public async Task RunAsync(CancellationToken stopping)
    {
        var buying = new List<Task>();
        using var timer = new PeriodicTimer(s_step);
        var watch = Stopwatch.StartNew();
        var due = 0.0;
        var number = 0;
        try
        {
            while (await timer.WaitForNextTickAsync(stopping))
            {
                due += Rate * watch.Elapsed.TotalSeconds;
                watch.Restart();
                for (; number + 1 <= due; number++)
                {
                    var (lines, payable) = assortment.Choose(_random);
                    // Some customers repeat their request after a successful response, to test idempotency.
                    buying.Add(BuyAsync(number, lines, payable, repeat: _random.Next(20) == 0));
                }
                buying.RemoveAll(b => b.IsCompletedSuccessfully);
            }
        }
        catch (OperationCanceledException) when (stopping.IsCancellationRequested)
        {
            // Stops creating customers, but lets the existing ones finish.
        }
        await Task.WhenAll(buying);
    }

    /// <summary>Simulates a fixed number of customers with limited concurrency.</summary>
    /// <param name="first">The number of the first customer. Each number must be used only once.</param>
    /// <param name="count">The number of customers.</param>
    /// <param name="atOnce">The maximum number of concurrent customers.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    public Task ServeAsync(int first, int count, int atOnce, CancellationToken cancellationToken)
    {
        var wanted = Enumerable.Range(first, count).Select(number => (Number: number, What: assortment.Choose(_random))).ToList();
        return Parallel.ForEachAsync(wanted,
            new ParallelOptions { MaxDegreeOfParallelism = atOnce, CancellationToken = cancellationToken },
            async (customer, _) => await BuyAsync(customer.Number, customer.What.Lines, customer.What.Payable, repeat: false));
    }

    public void Dispose() => _http.Dispose();

    private async Task BuyAsync(int number, IReadOnlyList<Line> lines, bool payable, bool repeat)
    {
        var userId = string.Create(CultureInfo.InvariantCulture, $"customer-{number}");
        var email = $"{userId}@example.org";
        var acknowledged = new List<string>();
        var refused = false;
        var redirects = 0;
        var patience = Patience;
        Interlocked.Increment(ref _waiting);
        var began = Stopwatch.GetTimestamp();
        for (var attempt = number; !refused; attempt++)
        {
            var (isFinal, orderId, redirected, retryAfter) = await AskAsync(Choose(attempt), userId, email, lines,
                AsksForRegion && number % AskingForRegion == 0);
            if (orderId is not null)
            {
                acknowledged.Add(orderId);
                if (acknowledged.Count == 1)
                {
                    history.Acknowledge(Stopwatch.GetElapsedTime(began));
                }
                if (!repeat || acknowledged.Count == 2)
                {
                    break;
                }
                continue;
            }
            refused = isFinal;
            // A customer follows the first redirect to the active region almost immediately. The delay increases with each further
            // redirect. While no region is active, each region redirects to the other, and without the delay, hundreds of customers would
            // retry constantly.
            redirects = redirected ? redirects + 1 : 0;
            var pause = redirected
                ? TimeSpan.FromTicks(Math.Min(s_pause.Ticks, s_step.Ticks << Math.Min(redirects - 1, 8)))
                : retryAfter ?? s_pause;
            if (Stopwatch.GetElapsedTime(began) + pause >= patience)
            {
                break;
            }
            await Task.Delay(pause);
        }
        Interlocked.Decrement(ref _waiting);
        history.End(new Purchase(userId, email, lines, payable, acknowledged, refused));
    }

    private Uri Choose(int attempt)
        => readiness?.Ready is { Count: > 0 } ready ? ready[attempt % ready.Count] : orders[attempt % orders.Count];

    private static bool IsFinal(HttpStatusCode status) => status is HttpStatusCode.Created or HttpStatusCode.Conflict
        or HttpStatusCode.NotFound or HttpStatusCode.UnprocessableEntity or HttpStatusCode.BadRequest;

    /// <summary>
    /// Sends one request. IsFinal is false if the customer must retry. The order ID is set for status 201. IsRedirected is true for a
    /// response with status 503 that contains the active region's name.
    /// </summary>
    private async Task<(bool IsFinal, string? OrderId, bool IsRedirected, TimeSpan? RetryAfter)> AskAsync(
        Uri instance, string userId, string email, IReadOnlyList<Line> lines, bool forRegion)
    {
        using var request = new HttpRequestMessage(HttpMethod.Post, new Uri(instance, "/orders"))
        {
            Content = JsonContent.Create(new { userId, email, lines = lines.Select(l => new { sku = l.Sku, quantity = l.Quantity }) }),
        };
        request.Headers.Add("Idempotency-Key", IdempotencyKey.Of(userId));
        if (forRegion)
        {
            request.Headers.Add("Durability", "region");
        }
        var begin = Stopwatch.GetTimestamp();
        try
        {
            using var response = await _http.SendAsync(request);
            string? orderId = null;
            if (response.StatusCode == HttpStatusCode.Created)
            {
                var placed = await response.Content.ReadFromJsonAsync<JsonElement>();
                orderId = placed.GetProperty("orderId").GetString()!;
                history.Accept(orderId, instance, Stopwatch.GetElapsedTime(begin), placed.GetProperty("durability").GetString() == "region");
            }
            var problem = orderId is null ? await response.Content.ReadAsStringAsync() : "";
            var redirected = response.StatusCode == HttpStatusCode.ServiceUnavailable
                && problem.Contains("\"activeRegion\"", StringComparison.Ordinal);
            // This status 409 means that an earlier attempt is still running, and may yet place the order.
            var isFinal = IsFinal(response.StatusCode) && !problem.Contains("idempotency-key-in-use", StringComparison.Ordinal);
            var reason = !isFinal && problem.StartsWith('{') ? $" ({JsonNode.Parse(problem)!["detail"]})" : "";
            history.Answer(instance, $"{(int)response.StatusCode}{reason}", !isFinal && !redirected, Stopwatch.GetElapsedTime(begin));
            return (isFinal, orderId, redirected, response.Headers.RetryAfter?.Delta);
        }
        // HttpClient throws a bare SocketException if the connection is reset while it is being established.
        catch (Exception e) when (e is HttpRequestException or OperationCanceledException or IOException or SocketException)
        {
            history.Answer(instance, e is OperationCanceledException ? "timeout" : "disconnected", failed: true,
                Stopwatch.GetElapsedTime(begin));
            return (false, null, false, null);
        }
    }
}
