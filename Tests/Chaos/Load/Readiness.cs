using AspireRedis.Harness;

namespace AspireRedis.Chaos.Load;

/// <summary>
/// Simulates a load balancer that checks each instance five times a second and sends requests only to ready instances. It does not retry
/// failed requests.
/// </summary>
internal sealed class Readiness : IAsyncDisposable
{
    private static readonly TimeSpan s_interval = TimeSpan.FromMilliseconds(200);

    private readonly CancellationTokenSource _ending = new();
    private readonly IReadOnlyList<ServiceInstance> _instances;
    private readonly Task[] _asking;
    private readonly bool[] _isReady;

    public Readiness(IReadOnlyList<ServiceInstance> instances)
    {
        _instances = instances;
        _isReady = new bool[instances.Count];
        _asking = [.. Enumerable.Range(0, instances.Count).Select(AskAsync)];
    }

    /// <summary>Gets the instances whose last health check succeeded.</summary>
    public IReadOnlyList<Uri> Ready => [.. _instances.Where((_, i) => Volatile.Read(ref _isReady[i])).Select(i => i.Address)];

    public async ValueTask DisposeAsync()
    {
        await _ending.CancelAsync();
        await Task.WhenAll(_asking);
        _ending.Dispose();
    }

    private async Task AskAsync(int index)
    {
        using var timer = new PeriodicTimer(s_interval);
        try
        {
            do
            {
                Volatile.Write(ref _isReady[index], await _instances[index].MissingAsync(_ending.Token) is null);
            }
            while (await timer.WaitForNextTickAsync(_ending.Token));
        }
        catch (OperationCanceledException) when (_ending.IsCancellationRequested)
        {
            // The run has ended.
        }
    }
}
