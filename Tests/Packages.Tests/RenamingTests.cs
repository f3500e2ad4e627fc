using AspireRedis.Harness;
using AspireRedis.Topology;

namespace AspireRedis.Packages.Tests;

/// <summary>Renames each class and both projects of <c>Renames/Program.cs</c>, with real builds, two instances each, and traffic.</summary>
[Trait("Speed", "Long")]
public sealed class RenamingTests(RedisFixture redis) : IClassFixture<RedisFixture>, IAsyncLifetime
{
    private readonly TemporaryDirectory _directory = new();
    private readonly HttpClient _http = new();
    private readonly List<ServiceProcess> _processes = [];

    // A request holds the lock, so that no instance stops during a request.
    private readonly SemaphoreSlim _routing = new(1);
    private readonly Queue<Instance> _senders = [];
    private readonly Queue<Instance> _receivers = [];
    private readonly List<(string Key, string Response)> _orders = [];
    private Task _traffic = Task.CompletedTask;

    public ValueTask InitializeAsync() => ValueTask.CompletedTask;

    public async ValueTask DisposeAsync()
    {
        foreach (var process in _processes)
        {
            await process.DisposeAsync();
        }

        _routing.Dispose();
        _http.Dispose();
        _directory.Dispose();
    }

    [Fact]
    public async Task Release_that_renames_everything_and_its_rollback_lose_nothing()
    {
        var orders = await BuildAsync("Orders", "SENDER");
        var restaurant = await BuildAsync("Restaurant", "RECEIVER");
        var checkout = await BuildAsync("Checkout", "SENDER RENAMED");
        var kitchen = await BuildAsync("Kitchen", "RECEIVER RENAMED");
        for (var instance = 0; instance < 2; instance++)
        {
            _receivers.Enqueue(await StartAsync(restaurant));
            _senders.Enqueue(await StartAsync(orders));
        }

        using var stop = new CancellationTokenSource();
        _traffic = SendTrafficAsync(stop.Token);
        await UntilEachInstanceHasWorkedAsync();

        await RollOutAsync(_senders, checkout);
        await RollOutAsync(_receivers, kitchen);
        await RollOutAsync(_senders, orders);
        await RollOutAsync(_receivers, restaurant);

        await stop.CancelAsync();
        await _traffic;
        for (var number = 0; number < _orders.Count; number++)
        {
            var url = new Uri(_senders.Peek().Url, $"orders/{number}");
            var expected = $"Completed {number} {number} {number} {number}";
            await Eventually.HoldsAsync(async () => Assert.Equal(expected, await _http.GetStringAsync(url)), "the order is complete");
        }

        foreach (var instance in _senders.Concat(_receivers))
        {
            Assert.Equal("Healthy", await _http.GetStringAsync(new Uri(instance.Url, "health")));
        }
    }

    private async Task<Release> BuildAsync(string name, string symbols)
    {
        var project = new ReleaseProject(_directory.Path, name);
        await project.BuildAsync("Renames", symbols);
        return new Release(project, symbols);
    }

    private async Task<Instance> StartAsync(Release release)
    {
        var url = new Uri($"http://127.0.0.1:{PortAllocator.Next()}");
        var process = release.Project.Start(release.Symbols, url, redis.ConnectionString);
        _processes.Add(process);
        await process.WaitHealthyAsync(new Uri(url, "health"));
        return new Instance(process, url);
    }

    private async Task RollOutAsync(Queue<Instance> serving, Release release)
    {
        for (var replaced = 0; replaced < 2; replaced++)
        {
            var next = await StartAsync(release);
            await _routing.WaitAsync();
            serving.Enqueue(next);
            var old = serving.Dequeue();
            _routing.Release();
            Assert.Equal(0, await old.Process.StopAsync());
            await UntilEachInstanceHasWorkedAsync();
        }
    }

    /// <summary>Waits until each receiver has got the channel messages of ten more orders, which alternate between the senders.</summary>
    private async Task UntilEachInstanceHasWorkedAsync()
    {
        foreach (var rings in _receivers.Select(receiver => new Uri(receiver.Url, "rings")))
        {
            var target = await _http.GetFromJsonAsync<int>(rings) + 10;
            await Eventually.TrueAsync(
                async () => _traffic.IsFaulted || await _http.GetFromJsonAsync<int>(rings) >= target, "the messages arrive");
            Assert.Null(_traffic.Exception);
        }
    }

    private async Task SendTrafficAsync(CancellationToken stop)
    {
        using var timer = new PeriodicTimer(TimeSpan.FromMilliseconds(30));
        while (!stop.IsCancellationRequested)
        {
            var key = $"{Guid.NewGuid()}";
            _orders.Add((key, await PostAsync(_orders.Count, key)));

            // Another release has often answered this earlier request.
            var earlier = _orders.Count / 2;
            Assert.Equal(_orders[earlier].Response, await PostAsync(earlier, _orders[earlier].Key));
            await timer.WaitForNextTickAsync(CancellationToken.None);
        }
    }

    private async Task<string> PostAsync(int number, string key)
    {
        await _routing.WaitAsync();
        try
        {
            var sender = _senders.ElementAt(_orders.Count % 2);
            using var request = new HttpRequestMessage(HttpMethod.Post, new Uri(sender.Url, $"orders/{number}?euros={number}"));
            request.Headers.Add("Idempotency-Key", key);
            using var response = await _http.SendAsync(request);
            Assert.True(response.IsSuccessStatusCode, $"Status {response.StatusCode}: {sender.Process.Output}");
            return await response.Content.ReadAsStringAsync();
        }
        finally
        {
            _routing.Release();
        }
    }

    private sealed record Release(ReleaseProject Project, string Symbols);

    private sealed record Instance(ServiceProcess Process, Uri Url);
}
