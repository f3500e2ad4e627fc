using System.Collections.Concurrent;
using System.Globalization;
using AspireRedis.Harness;
using AspireRedis.Topology;

namespace AspireRedis.Packages.Tests;

/// <summary>Takes <c>Releases/Program.cs</c> through rolling updates, with real builds, two instances and traffic.</summary>
[Trait("Speed", "Long")]
public sealed class RollingUpdateTests(RedisFixture redis) : IClassFixture<RedisFixture>, IAsyncLifetime
{
    private const string Refactored = "UNRELATED REFACTORED";
    private const string WithProperty = $"{Refactored} NEW_PROPERTY";

    private static readonly string[] s_releases = ["FIRST", "UNRELATED", Refactored, WithProperty, $"{WithProperty} COUNTED_ROW NEW_VERSION"];

    private static readonly (string Symbols, string Remedy)[] s_carelessReleases =
    [
        ($"{WithProperty} FORGOTTEN_NAME", "[RedisName(\"invoice\")]"),
        ($"{WithProperty} RENAMED_GROUP", "pass \"billing\" to AddHandler again"),
        ($"{WithProperty} CHANGED_INDEX", ".RemoveIndex(\"by-city\")"),
        ($"{WithProperty} COUNTED_ROW", "adds the property $.count (integer). Add .Version(2)"),
    ];

    private readonly TemporaryDirectory _directory = new();
    private readonly HttpClient _http = new();
    private readonly List<ServiceProcess> _processes = [];

    // A request holds the lock, so that no instance stops during a request.
    private readonly SemaphoreSlim _routing = new(1);
    private readonly Queue<Instance> _serving = [];

    // For each version of the projection, the number of the first parcel that it may lack.
    private readonly ConcurrentDictionary<int, int> _firstMissing = [];
    private Task _traffic = Task.CompletedTask;
    private int _sentGrams;
    private int _requests;

    private ReleaseProject Project => new(_directory.Path, "Parcels");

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
    public async Task Releases_and_rollbacks_fail_no_request_and_refused_ones_leave_the_old_instances_serving()
    {
        await Project.BuildAsync("Releases", s_releases.Concat(s_carelessReleases.Select(release => release.Symbols)));
        _serving.Enqueue(await StartReadyAsync(s_releases[0]));
        _serving.Enqueue(await StartReadyAsync(s_releases[0]));
        await SendAsync();
        using var stop = new CancellationTokenSource();
        _traffic = SendTrafficAsync(stop.Token);

        foreach (var (earlier, release) in s_releases.Zip(s_releases[1..]))
        {
            await RollOutAsync(release);
            await RollOutAsync(earlier);
            await RollOutAsync(release);
        }

        foreach (var (symbols, remedy) in s_carelessReleases)
        {
            var refused = Start(symbols).Process;
            Assert.NotEqual(0, await refused.WaitForExitAsync());
            Assert.Contains(remedy, refused.Output, StringComparison.Ordinal);
            await UntilEachInstanceHasServedAsync();
        }

        await stop.CancelAsync();
        await _traffic;
        foreach (var instance in _serving)
        {
            await Eventually.HoldsAsync(
                async () => Assert.Equal($"{_sentGrams}", await _http.GetStringAsync(new Uri(instance.Url, "billed"))),
                "each parcel is billed once");
        }
    }

    private Instance Start(string symbols)
    {
        var url = new Uri($"http://127.0.0.1:{PortAllocator.Next()}");

        // The first build of a version must contain all earlier parcels.
        var version = symbols.Contains("NEW_VERSION", StringComparison.Ordinal) ? 2 : 1;
        _firstMissing.TryAdd(version, Volatile.Read(ref _requests));
        var process = Project.Start(symbols, url, redis.ConnectionString);
        _processes.Add(process);
        return new Instance(process, url, version);
    }

    private async Task<Instance> StartReadyAsync(string symbols)
    {
        var instance = Start(symbols);
        await instance.Process.WaitHealthyAsync(new Uri(instance.Url, "health"));
        return instance;
    }

    /// <summary>Replaces one instance after the other, as soon as its successor answers the startup probe.</summary>
    private async Task RollOutAsync(string symbols)
    {
        for (var replaced = 0; replaced < 2; replaced++)
        {
            var next = await StartReadyAsync(symbols);
            await _routing.WaitAsync();
            _serving.Enqueue(next);
            var old = _serving.Dequeue();
            _routing.Release();
            await UntilEachInstanceHasServedAsync();
            Assert.Equal(0, await old.Process.StopAsync());
        }
    }

    private async Task UntilEachInstanceHasServedAsync()
    {
        var target = Volatile.Read(ref _requests) + 6;
        await Eventually.TrueAsync(() => Volatile.Read(ref _requests) >= target || _traffic.IsFaulted, "requests are served");
        Assert.Null(_traffic.Exception);
    }

    private async Task SendTrafficAsync(CancellationToken stop)
    {
        using var timer = new PeriodicTimer(TimeSpan.FromMilliseconds(20));
        while (!stop.IsCancellationRequested)
        {
            await SendAsync();
            await timer.WaitForNextTickAsync(CancellationToken.None);
        }
    }

    /// <summary>Sends a parcel through the next instance, whose answer must be the exact weight of all parcels.</summary>
    private async Task SendAsync()
    {
        await _routing.WaitAsync();
        try
        {
            var instance = _serving.ElementAt(_requests % _serving.Count);
            var grams = 1 + (_requests % 97);
            var path = $"parcels/{_requests}?grams={grams}&firstMissing={_firstMissing[instance.ProjectionVersion]}";
            using var response = await _http.PostAsync(new Uri(instance.Url, path), content: null);
            Assert.True(response.IsSuccessStatusCode, $"Status {response.StatusCode}: {instance.Process.Output}");
            _sentGrams += grams;
            Assert.Equal(_sentGrams, int.Parse(await response.Content.ReadAsStringAsync(), CultureInfo.InvariantCulture));
            _firstMissing[instance.ProjectionVersion] = Interlocked.Increment(ref _requests);
        }
        finally
        {
            _routing.Release();
        }
    }

    private sealed record Instance(ServiceProcess Process, Uri Url, int ProjectionVersion);
}
