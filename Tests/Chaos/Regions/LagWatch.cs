using System.Globalization;
using System.Text.Json;
using AspireRedis.Harness;

namespace AspireRedis.Chaos.Regions;

/// <summary>Polls the standby's agent for the replication lag.</summary>
internal sealed class LagWatch(Uri agent, TimeProvider clock) : IAsyncDisposable
{
    private static readonly TimeSpan s_interval = TimeSpan.FromMilliseconds(100);

    private readonly HttpClient _http = ShopKeys.NewClient(timeout: TimeSpan.FromSeconds(2));
    private readonly CancellationTokenSource _stopping = new();
    private readonly Lock _lock = new();
    private readonly List<(DateTimeOffset At, DateTimeOffset Complete)> _seen = [];
    private Task? _watching;

    /// <summary>
    /// Gets the time up to which the standby has received all writes, according to its agent. Null if the agent has not reported a lag yet.
    /// </summary>
    public DateTimeOffset? CompleteUpTo
    {
        get
        {
            lock (_lock)
            {
                return _seen.Count > 0 ? _seen[^1].Complete : null;
            }
        }
    }

    /// <summary>
    /// Returns the value that <see cref="CompleteUpTo"/> had at the given time, or <see cref="DateTimeOffset.MinValue"/> if it was null.
    /// </summary>
    public DateTimeOffset CompleteAsOf(DateTimeOffset at)
    {
        lock (_lock)
        {
            return _seen.LastOrDefault(s => s.At <= at).Complete;
        }
    }

    public void Start() => _watching ??= RunAsync();

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync();
        if (_watching is not null)
        {
            await _watching;
        }
        _http.Dispose();
        _stopping.Dispose();
    }

    private async Task RunAsync()
    {
        while (!_stopping.IsCancellationRequested)
        {
            try
            {
                using var answer = await _http.GetAsync(new Uri(agent, "/health"), _stopping.Token);
                // The time is measured after the response, so CompleteUpTo may be slightly later than the true value, but never earlier.
                var now = clock.GetUtcNow();
                var health = JsonElement.Parse(await answer.Content.ReadAsStringAsync(_stopping.Token));
                if (health.GetProperty("checks").GetProperty("region-agent").TryGetProperty("data", out var data)
                    && data.TryGetProperty("lagSeconds", out var lag))
                {
                    var behind = TimeSpan.FromSeconds(double.Parse(lag.GetString()!, CultureInfo.InvariantCulture));
                    lock (_lock)
                    {
                        _seen.Add((now, now - behind));
                    }
                }
                await Task.Delay(s_interval, _stopping.Token);
            }
            catch (Exception e) when (e is HttpRequestException or JsonException or KeyNotFoundException or OperationCanceledException)
            {
                // Keep the last reported value.
                await Task.Delay(s_interval, CancellationToken.None);
            }
        }
    }
}
