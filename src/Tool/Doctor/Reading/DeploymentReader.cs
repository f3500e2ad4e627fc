using System.Net;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Tool.Doctor.Reading;

/// <summary>Finds all nodes of a deployment, starting with the endpoints in the connection string, and reads their state.</summary>
internal sealed class DeploymentReader(ConnectionChoice choice)
{
    private static readonly TimeSpan s_timeout = TimeSpan.FromSeconds(3);

    private readonly SortedSet<string> _notExamined = new(StringComparer.Ordinal);
    private readonly List<(string Node, string Reason)> _unreachable = [];

    // A node can have several addresses, so these collections use its ID.
    private readonly Dictionary<string, Sentinel> _sentinels = [];
    private readonly Dictionary<string, Server> _servers = [];

    private readonly HashSet<EndPoint> _monitoredServers = [];
    private ClusterView? _cluster;

    private string? Service => string.IsNullOrEmpty(choice.Options.ServiceName) ? null : choice.Options.ServiceName;

    /// <exception cref="UnreachableException">No node responds.</exception>
    public async Task<Deployment> ReadAsync(CancellationToken cancellationToken)
    {
        IEnumerable<EndPoint> servers = choice.Options.EndPoints;
        if (Service is not null)
        {
            await VisitAsync(choice.Options.EndPoints, ReadSentinelAsync, cancellationToken);
            if (_sentinels.Count == 0)
            {
                throw Unreachable($"No Sentinel knows the service '{Service}'");
            }

            servers = _monitoredServers;
        }

        await NodeTls.UseSeedNameIfNeededAsync(choice.Options, cancellationToken);
        await VisitAsync(servers, ReadServerAsync, cancellationToken);
        if (_servers.Count == 0)
        {
            throw Unreachable("No Redis server responds");
        }

        return new Deployment(
            Service,
            [.. _servers.Values.OrderBy(s => !s.IsPrimary).ThenBy(s => s.Address, StringComparer.Ordinal)],
            [.. _sentinels.Values.OrderBy(s => s.Address, StringComparer.Ordinal)],
            _cluster,
            _unreachable,
            [.. _notExamined]);
    }

    /// <returns>The other Sentinels that this one knows.</returns>
    private async Task<IEnumerable<EndPoint>> ReadSentinelAsync(NodeSession node, CancellationToken cancellationToken)
    {
        var view = await SentinelView.ReadAsync(node.Link, Service!, TimeProvider.System, cancellationToken);
        var others = view.Others.Select(other => other.Node).ToList();
        var sentinel = new Sentinel(
            node.Link.Name,
            node.IsLocal,
            node.IsOpen,
            view.Quorum,
            view.DownAfter,
            others.Count + 1,
            view.Obstacle);
        _sentinels.TryAdd(view.Id, sentinel);
        _monitoredServers.Add(view.Primary);
        _monitoredServers.UnionWith(view.Listed.Select(listed => listed.Node!).Except(others));
        return others;
    }

    /// <returns>The other servers that this one knows.</returns>
    private async Task<IEnumerable<EndPoint>> ReadServerAsync(NodeSession node, CancellationToken cancellationToken)
    {
        var server = await ServerReader.ReadAsync(node, choice.Options.Ssl, cancellationToken);
        var hasFailover = Service is not null || server.Info.Find("cluster_enabled") == "1";
        server = server with { SupportsNoFsync = hasFailover && choice.Standby is null };
        if (!_servers.TryAdd(server.Info.Find("run_id") ?? server.Address, server))
        {
            return [];
        }

        if (server.Info.Find("cluster_enabled") == "1")
        {
            var view = await ClusterView.ReadAsync(node.Link, cancellationToken);
            _cluster ??= view;
            return view.Nodes.Where(n => !n.IsUnknown).Select(n => n.Address!);
        }

        // Sentinels list all servers. Without Sentinels, primaries and replicas list each other.
        if (Service is not null || server.IsManaged)
        {
            return [];
        }

        if (server.IsPrimary)
        {
            return server.Info.Replicas.Select(replica => replica.Address!);
        }

        return [NodeAddress.Parse(server.Info["master_host"], server.Info["master_port"])!];
    }

    /// <summary>Visits the given nodes, and then all nodes that they list.</summary>
    private async Task VisitAsync(
        IEnumerable<EndPoint> first,
        Func<NodeSession, CancellationToken, Task<IEnumerable<EndPoint>>> readAsync,
        CancellationToken cancellationToken)
    {
        // The Sentinels of an active region also list the standby's main replica, which has other passwords.
        var known = first.ToHashSet();
        var pending = new Queue<EndPoint>(first.Where(node => choice.Standby?.HasServer(node) != true));
        while (pending.TryDequeue(out var address))
        {
            try
            {
                var reached = choice.Map?.Of(address) ?? address;
                await using var link = new NodeLink(address, reached, choice.Options, s_timeout);
                var isLocal = reached is DnsEndPoint { Host: "localhost" }
                    || (reached is IPEndPoint ip && IPAddress.IsLoopback(ip.Address));
                var isOpen = await IsOpenAsync(address, reached, cancellationToken);
                var node = new NodeSession(link, isLocal, isOpen, _notExamined);
                await node.TryAsync(cancellationToken, "CLIENT", "SETNAME", NodeSession.ClientName);

                var others = await readAsync(node, cancellationToken);
                foreach (var other in others.Where(known.Add))
                {
                    pending.Enqueue(other);
                }
            }
            catch (Exception e) when (e is IOException or TimeoutException)
            {
                _unreachable.Add((EndPointCollection.ToString(address), e.Message));
            }
            catch (RedisServerException e)
            {
                // The node is running, but it may reject the credentials, or be a Sentinel that does not know the service.
                _notExamined.Add($"{EndPointCollection.ToString(address)} answers: {e.Message}");
            }
        }
    }

    /// <summary>Returns true if a node accepts clients without a password.</summary>
    private async Task<bool> IsOpenAsync(EndPoint address, EndPoint reached, CancellationToken cancellationToken)
    {
        var anonymous = choice.Options.Clone();
        anonymous.User = null;
        anonymous.Password = null;
        await using var link = new NodeLink(address, reached, anonymous, s_timeout);
        try
        {
            return await link.ExecuteAsync(cancellationToken, "PING") is "PONG";
        }
        catch (RedisServerException e)
        {
            // Any other error, such as LOADING, means that the node has accepted the client.
            return e.Kind is not (RedisErrorKind.NoAuth or RedisErrorKind.NoPermission);
        }
    }

    private UnreachableException Unreachable(string summary)
    {
        var reasons = _unreachable
            .Select(node => node.Reason)
            .Concat(_notExamined)
            .DefaultIfEmpty("there are no endpoints");
        return new UnreachableException($"{summary}: {string.Join("; ", reasons)}");
    }
}
