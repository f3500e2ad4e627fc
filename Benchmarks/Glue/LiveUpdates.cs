using System.Diagnostics;
using System.Net.Http.Json;
using System.Net.ServerSentEvents;
using System.Text.Json;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using AspireRedis.LocalServers;
using AspireRedis.Topology;

namespace AspireRedis.Benchmarks.Glue;

/// <summary>
/// Measures how quickly a stock change reaches 500 browsers that are connected to a single Inventory.Api instance. Also counts the updates
/// that browsers miss after they reconnect, and after a failover.
/// </summary>
internal static class LiveUpdates
{
    private const int Browsers = 500;
    private const string Sku = "live";

    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(120);

    public static async Task<IReadOnlyList<Measurement>> RunAsync(bool quick)
    {
        await using var redis = await LocalRedis.StartAsync(RedisTopology.Create(new RedisTopologyOptions().ForShop()));
        await using var shop = new LocalShop(redis.ConnectionString);
        ShopServices.RunAsDeployed(shop.Settings);
        // All browsers share one IP address, and each address is limited to less than a tenth of this setting.
        shop.Settings["Live__MaxStreams"] = "20000";
        await shop.Inventory[0].StartAsync();
        using var http = ShopKeys.NewClient(
            shop.Inventory[0].Address, Timeout.InfiniteTimeSpan, new SocketsHttpHandler { MaxConnectionsPerServer = 2 * Browsers });
        await http.PutProductAsync(Sku, stock: 0);

        var browsers = new List<Browser>();
        for (var i = 0; i < Browsers; i++)
        {
            browsers.Add(await Browser.OpenAsync(http));
        }
        await SeeAsync(browsers, 0);
        var times = new List<double>();
        var changes = quick ? 20 : 100;
        for (var stock = 1; stock <= changes; stock++)
        {
            var began = Stopwatch.GetTimestamp();
            await PutAsync(http, stock);
            await SeeAsync(browsers, stock);
            if (stock > 5)
            {
                // Includes the time to write the change, because the clock starts before the request.
                times.AddRange(browsers.Select(b => Stopwatch.GetElapsedTime(began, b.SeenAt).TotalMilliseconds));
            }
            await Task.Delay(50);
        }

        // Half of the browsers disconnect, and reconnect after more changes.
        var gone = browsers[..(Browsers / 2)];
        foreach (var browser in gone)
        {
            await browser.DisposeAsync();
        }
        for (var stock = changes + 1; stock <= changes + 10; stock++)
        {
            await PutAsync(http, stock);
        }
        for (var i = 0; i < gone.Count; i++)
        {
            browsers[i] = await Browser.OpenAsync(http);
        }
        var last = changes + 10;
        var lost = await LostAsync(browsers, last);

        var primary = await redis.CurrentPrimaryAsync();
        redis[primary].Kill();
        await Poll.UntilAsync(async token =>
        {
            await PutAsync(http, last + 1);
            return null;
        }, s_bound, "a product is written after the failover", default);
        lost += await LostAsync(browsers, last + 1);
        foreach (var browser in browsers)
        {
            await browser.DisposeAsync();
        }
        return
        [
            new("sse.fanout.p50.ms", Statistics.Median(times), "ms", ""),
            new("sse.fanout.p99.ms", Statistics.Percentile(times, 0.99), "ms", "stated"),
            new("sse.lost", lost, "1", "0"),
        ];
    }

    private static async Task PutAsync(HttpClient http, int stock)
    {
        using var answer = await http.PutAsJsonAsync(
            new Uri($"/products/{Sku}/counts/{stock}", UriKind.Relative), new { quantity = stock });
        answer.EnsureSuccessStatusCode();
    }

    private static Task SeeAsync(IReadOnlyList<Browser> browsers, int stock)
        => Task.WhenAll(browsers.Select(b => b.SeesAsync(stock))).WaitAsync(s_bound);

    /// <summary>Returns the number of browsers that did not receive the final state in time, or lost their connection.</summary>
    private static async Task<int> LostAsync(IReadOnlyList<Browser> browsers, int stock)
    {
        var seeing = browsers.Select(b => b.SeesAsync(stock)).ToList();
        await Task.WhenAny(Task.WhenAll(seeing), Task.Delay(s_bound));
        return seeing.Count(s => !s.IsCompletedSuccessfully);
    }

    /// <summary>Simulates a browser that is connected to the event stream, and stores the last stock level that it received.</summary>
    private sealed class Browser : IAsyncDisposable
    {
        private readonly CancellationTokenSource _closing = new();
        private readonly HttpResponseMessage _response;
        private readonly Lock _lock = new();
        private readonly Task _reading;
        private TaskCompletionSource _seen = new(TaskCreationOptions.RunContinuationsAsynchronously);
        private int _stock = -1;
        private int _awaited = -1;

        private Browser(HttpResponseMessage response)
        {
            _response = response;
            _reading = Task.Run(ReadAsync);
        }

        public long SeenAt { get; private set; }

        public static async Task<Browser> OpenAsync(HttpClient http)
        {
            var response = await http.GetAsync(new Uri("/product-stream", UriKind.Relative), HttpCompletionOption.ResponseHeadersRead);
            response.EnsureSuccessStatusCode();
            return new Browser(response);
        }

        /// <summary>Returns a task that completes when the given stock level arrives.</summary>
        public Task SeesAsync(int stock)
        {
            lock (_lock)
            {
                if (_stock == stock)
                {
                    return Task.CompletedTask;
                }
                _awaited = stock;
                _seen = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
                return _seen.Task;
            }
        }

        public async ValueTask DisposeAsync()
        {
            await _closing.CancelAsync();
            _response.Dispose();
            await _reading.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            _closing.Dispose();
        }

        private async Task ReadAsync()
        {
            await using var stream = await _response.Content.ReadAsStreamAsync(_closing.Token);
            await foreach (var item in SseParser.Create(stream).EnumerateAsync(_closing.Token))
            {
                if (item.EventType != "product")
                {
                    continue;
                }
                using var product = JsonDocument.Parse(item.Data);
                lock (_lock)
                {
                    _stock = product.RootElement.GetProperty("available").GetInt32();
                    SeenAt = Stopwatch.GetTimestamp();
                    if (_stock == _awaited)
                    {
                        _seen.TrySetResult();
                    }
                }
            }
        }
    }
}
