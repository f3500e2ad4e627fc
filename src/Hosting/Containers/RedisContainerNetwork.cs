using System.Net;
using System.Text.Json;
using AspireRedis.Topology;

namespace AspireRedis.Hosting.Containers;

/// <summary>
/// A network for the nodes of one deployment, in addition to Aspire's network. Sentinels identify nodes by their addresses, so a node must
/// keep its address when its container is replaced. Engines support this only in networks with an explicit subnet.
/// </summary>
/// <remarks>
/// The network is internal. Otherwise, it could become the containers' default route, and their published ports would stop working.
/// </remarks>
internal sealed class RedisContainerNetwork
{
    // The first addresses are reserved for the gateway and, in some engines, for the engine itself.
    private const int FirstHost = 10;
    private const int GatewayHost = 1;
    private const int MaxCreateAttempts = 5;
    private const int MaxConnectAttempts = 40;

    private static readonly TimeSpan s_addressInterval = TimeSpan.FromMilliseconds(250);

    private readonly ContainerEngine _engine;
    private readonly string _name;
    private readonly byte[] _subnet;

    private RedisContainerNetwork(ContainerEngine engine, string name, string subnet)
    {
        _engine = engine;
        _name = name;
        _subnet = IPAddress.Parse(subnet.Split('/')[0]).GetAddressBytes();
    }

    /// <summary>Creates the network. If <paramref name="keep"/> is true, reuses the network of an earlier run.</summary>
    public static async Task<RedisContainerNetwork> CreateAsync(
        ContainerEngine engine,
        string name,
        bool keep,
        CancellationToken cancellationToken)
    {
        if (keep && await ExistsAsync(engine, name, cancellationToken))
        {
            return new(engine, name, await ReadSubnetAsync(engine, name, cancellationToken));
        }

        for (var attempt = 1; ; attempt++)
        {
            // First creates a network without a subnet, because only the engine knows which subnets are free.
            await engine.RunAsync(cancellationToken, "network", "create", name);
            var subnet = await ReadSubnetAsync(engine, name, cancellationToken);
            await engine.RunAsync(cancellationToken, "network", "rm", name);
            try
            {
                string[] label = keep ? [] : ["--label", OrphanedContainerCleanup.NetworkLabel];
                await engine.RunAsync(
                    cancellationToken,
                    ["network", "create", "--internal", "--subnet", subnet, .. label, name]);
                return new(engine, name, subnet);
            }
            catch (InvalidOperationException) when (attempt < MaxCreateAttempts)
            {
                // Another network has taken the subnet in the meantime, so the next attempt uses a different one.
            }
        }
    }

    /// <summary>Gets the address at which the containers reach this machine.</summary>
    public string Gateway => GetHostAddress(GatewayHost);

    public string AddressOf(int index) => GetHostAddress(FirstHost + index);

    /// <summary>Connects a container to the network, with the fixed address of its node.</summary>
    public async Task ConnectAsync(string containerId, RedisNode node, CancellationToken cancellationToken)
    {
        for (var attempt = 1; ; attempt++)
        {
            try
            {
                await _engine.RunAsync(
                    cancellationToken, "network", "connect", "--ip", node.Host, _name, containerId);
                return;
            }
            catch (InvalidOperationException e) when (Mentions(e, "in use") && attempt < MaxConnectAttempts)
            {
                // The node's previous container is still stopping and uses the address.
                await Task.Delay(s_addressInterval, cancellationToken);
            }
            catch (InvalidOperationException e) when (Mentions(e, "already") && !Mentions(e, "in use"))
            {
                // The container was restarted manually and is still connected.
                return;
            }
        }
    }

    /// <summary>Removes the network if it exists.</summary>
    /// <exception cref="InvalidOperationException">The network still has containers.</exception>
    public async Task RemoveAsync(CancellationToken cancellationToken)
    {
        if (await ExistsAsync(_engine, _name, cancellationToken))
        {
            await _engine.RunAsync(cancellationToken, "network", "rm", _name);
        }
    }

    private string GetHostAddress(int number)
    {
        byte[] address = [.. _subnet];
        address[3] += checked((byte)number);
        return new IPAddress(address).ToString();
    }

    private static bool Mentions(Exception e, string text)
        => e.Message.Contains(text, StringComparison.OrdinalIgnoreCase);

    private static async Task<bool> ExistsAsync(
        ContainerEngine engine,
        string name,
        CancellationToken cancellationToken)
    {
        var names = await engine.ListAsync(cancellationToken, "network", "ls", "--format", "{{.Name}}");
        return names.Contains(name);
    }

    private static async Task<string> ReadSubnetAsync(
        ContainerEngine engine,
        string name,
        CancellationToken cancellationToken)
    {
        using var json = JsonDocument.Parse(await engine.RunAsync(cancellationToken, "network", "inspect", name));
        var network = json.RootElement[0];
        // The first format is Docker's, and the second is Podman's.
        var subnets = network.TryGetProperty("IPAM", out var ipam)
            ? ipam.GetProperty("Config").EnumerateArray().Select(c => c.GetProperty("Subnet").GetString()!)
            : network.GetProperty("subnets").EnumerateArray().Select(s => s.GetProperty("subnet").GetString()!);
        return subnets.First(s => !s.Contains(':', StringComparison.Ordinal));
    }
}
