using System.Diagnostics;
using AspireRedis.Topology;

namespace AspireRedis.Hosting.Resources;

/// <summary>The ports that one deployment has reserved on this machine. Not safe for concurrent use.</summary>
internal sealed class ReservedPorts
{
    private static readonly TimeSpan s_closeTimeout = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan s_closeInterval = TimeSpan.FromMilliseconds(50);

    private readonly HashSet<int> _ports = [];

    public int ReserveAny()
    {
        var port = PortAllocator.Next();
        _ports.Add(port);
        return port;
    }

    /// <summary>Reserves a port. Returns false if another program or deployment uses it.</summary>
    public bool TryReserve(int port)
    {
        if (_ports.Contains(port))
        {
            return true;
        }

        var reserved = PortAllocator.Next(port);
        _ports.Add(reserved);
        return reserved == port;
    }

    /// <summary>
    /// Waits until the nodes have closed their ports, and releases them. Aspire stops the nodes in the background, and the next test
    /// may need their ports and files at once.
    /// </summary>
    public async Task ReleaseAsync()
    {
        var clock = Stopwatch.StartNew();
        while (!_ports.All(PortAllocator.IsFree) && clock.Elapsed < s_closeTimeout)
        {
            await Task.Delay(s_closeInterval);
        }

        foreach (var port in _ports)
        {
            PortAllocator.Release(port);
        }
    }
}
