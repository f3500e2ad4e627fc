using System.Collections.Concurrent;
using AspireRedis.Chaos.Shop;
using AspireRedis.Harness;

namespace AspireRedis.Chaos.Soak;

/// <summary>
/// Measures the resource usage of services and Redis servers every few seconds, even during faults. Measurements that require a response
/// from the process run before each fault, while all processes are healthy.
/// </summary>
/// <param name="output">Receives reports of failed measurements.</param>
internal sealed class ResourceWatch(TextWriter output) : IRunWatch
{
    private static readonly TimeSpan s_interval = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_betweenCensuses = TimeSpan.FromMinutes(5);

    /// <summary>The time limit for the last short-lived keys, such as leases and rate limits, to expire.</summary>
    private static readonly TimeSpan s_passingBound = TimeSpan.FromSeconds(90);

    private static readonly TimeSpan s_look = TimeSpan.FromSeconds(2);

    private readonly ConcurrentQueue<Measurement> _measurements = new();
    private readonly CancellationTokenSource _ending = new();
    private readonly TimeProvider _clock = TimeProvider.System;
    private ShopUnderTest? _shop;
    private Func<int>? _acknowledged;
    private (double Kept, int Orders)? _first;
    private DateTimeOffset _lastCensus;
    private Task _sampling = Task.CompletedTask;

    /// <summary>Gets all measured values.</summary>
    public IReadOnlyList<Measurement> Measurements => [.. _measurements];

    /// <summary>Gets the key counts from the end of the run.</summary>
    public KeyCensus? Last { get; private set; }

    public async Task BeginAsync(ShopUnderTest shop, Func<int> acknowledged, CancellationToken cancellationToken)
    {
        _shop = shop;
        _acknowledged = acknowledged;
        if (await ServerFigures.ReadAsync(shop.Redis.Topology, cancellationToken) is { } servers)
        {
            _first = (servers.Kept, acknowledged());
        }
        _sampling = SampleAsync(_ending.Token);
    }

    public async Task CalmAsync(CancellationToken cancellationToken)
    {
        foreach (var service in Shop.Services)
        {
            if (service.ProcessId is not { } process)
            {
                continue;
            }
            await TryAsync($"the heap of {service.Name}",
                async () => Add(NameOf(service, process), Quantity.LiveHeap, await LiveHeap.MeasureAsync(process, cancellationToken)),
                cancellationToken);
        }
        if (_clock.GetUtcNow() - _lastCensus > s_betweenCensuses)
        {
            _lastCensus = _clock.GetUtcNow();
            await TryAsync("the number of keys", CountForEachOrderAsync, cancellationToken);
        }

        async Task CountForEachOrderAsync()
        {
            var orders = _acknowledged!();
            var census = await CountAsync(cancellationToken);
            Add("redis", Quantity.UnexplainedKeys, census.UnexplainedCount);
            Add("redis", Quantity.KeysPerOrder, (double)census.Total / Math.Max(1, orders));
        }
    }

    public async Task SettledAsync(CancellationToken cancellationToken)
    {
        await StopAsync();
        var bound = _clock.GetUtcNow() + s_passingBound;
        Last = await CountAsync(cancellationToken);
        while (Last.Passing is not null && _clock.GetUtcNow() < bound)
        {
            await Task.Delay(s_look, cancellationToken);
            Last = await CountAsync(cancellationToken);
        }
    }

    public async ValueTask DisposeAsync()
    {
        await StopAsync();
        _ending.Dispose();
    }

    private ShopUnderTest Shop => _shop ?? throw new InvalidOperationException("The measurements have not started.");

    private async Task SampleAsync(CancellationToken cancellationToken)
    {
        using var timer = new PeriodicTimer(s_interval);
        try
        {
            while (await timer.WaitForNextTickAsync(cancellationToken))
            {
                await TryAsync("A sample", () => SampleOnceAsync(cancellationToken), cancellationToken);
            }
        }
        catch (OperationCanceledException) when (cancellationToken.IsCancellationRequested)
        {
            // The watch was stopped.
        }
    }

    private async Task SampleOnceAsync(CancellationToken cancellationToken)
    {
        foreach (var service in Shop.Services)
        {
            if (service.ProcessId is { } process)
            {
                foreach (var (quantity, value) in ProcessFigures.Of(process))
                {
                    Add(NameOf(service, process), quantity, value);
                }
            }
        }
        var orders = _acknowledged!();
        if (await ServerFigures.ReadAsync(Shop.Redis.Topology, cancellationToken) is not { } servers)
        {
            return;
        }
        _first ??= (servers.Kept, orders);
        Add("redis", Quantity.Connections, servers.Connections);
        Add("redis", Quantity.Consumers, servers.Consumers);
        Add("redis", Quantity.Backlog, servers.Backlog);
        if (orders > _first.Value.Orders)
        {
            Add("redis", Quantity.BytesPerOrder, (servers.Kept - _first.Value.Kept) / (orders - _first.Value.Orders));
        }
    }

    /// <summary>Runs a measurement. Logs a failure instead of throwing, because a failed measurement must not end a long run.</summary>
    private async Task TryAsync(string what, Func<Task> measureAsync, CancellationToken cancellationToken)
    {
        try
        {
            await measureAsync();
        }
        catch (Exception e) when (!cancellationToken.IsCancellationRequested)
        {
            await output.WriteLineAsync($"Could not measure {what}: {e.Message}", cancellationToken);
        }
    }

    private async Task<KeyCensus> CountAsync(CancellationToken cancellationToken)
        => await KeyCensus.TakeAsync(Shop.Redis.Topology, await Shop.Redis.CurrentPrimaryAsync(cancellationToken), cancellationToken);

    private async Task StopAsync()
    {
        await _ending.CancelAsync();
        await _sampling;
    }

    private void Add(string of, Quantity quantity, double value)
        => _measurements.Enqueue(new Measurement(_clock.GetUtcNow(), of, quantity, value));

    // Includes the process ID, so that a restarted process starts a new series.
    private static string NameOf(ServiceInstance service, int process) => $"{service.Name} ({process})";
}
