using System.Net;
using AspireRedis.Coordination;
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
    private readonly Dictionary<string, SentinelView> _sentinels = [];
    private readonly Dictionary<string, ServerReading> _servers = [];

    private readonly HashSet<EndPoint> _monitoredServers = [];
    private readonly List<NodeAccess> _access = [];
    private ClusterView? _cluster;
    private bool _isManaged = true;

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

        var readings = _servers.Values.OrderBy(s => !s.Replication.IsPrimary).ThenBy(s => s.Node, StringComparer.Ordinal);
        var facts = new DeploymentFacts([.. readings], new ServerHealthOptions { RequireAppendOnlyFile = choice.RequireAppendOnlyFile })
        {
            Needs = new ServerNeeds { AllowEviction = choice.AllowEviction },
            HasSentinels = Service is not null,
            Sentinels = [.. _sentinels.Values],
            Cluster = _cluster,
            Unreachable = [.. _unreachable.Select(failure => failure.Node)],
            Access = _access,
        };
        return new Deployment(Service, facts, _isManaged, [.. _notExamined]);
    }

    /// <returns>The other Sentinels that this one knows.</returns>
    private async Task<IEnumerable<EndPoint>> ReadSentinelAsync(NodeSession node, CancellationToken cancellationToken)
    {
        var view = await SentinelView.ReadAsync(node.Link, Service!, TimeProvider.System, cancellationToken);
        var others = view.Others.Select(other => other.Node).ToList();
        _sentinels.TryAdd(view.Id, view);
        _access.Add(new NodeAccess(node.Link.Name, LacksPassword: node.IsOpen && !node.IsLocal, LacksTls: false, []));
        _monitoredServers.Add(view.Primary);
        _monitoredServers.UnionWith(view.Listed.Select(listed => listed.Node!).Except(others));
        return others;
    }

    /// <returns>The other servers that this one knows.</returns>
    private async Task<IEnumerable<EndPoint>> ReadServerAsync(NodeSession node, CancellationToken cancellationToken)
    {
        var server = await ServerReader.ReadAsync(node, cancellationToken);
        if (!_servers.TryAdd(server.RunId ?? server.Node, server))
        {
            return [];
        }

        // Vendors remove CONFIG, or let it report only a few settings.
        _isManaged &= server.Settings.All.Count == 0 && !node.LacksPermission;
        _access.Add(await ServerReader.ReadAccessAsync(node, server, choice.Options.Ssl, cancellationToken));
        if (server.Info.Find("cluster_enabled") == "1")
        {
            var view = await ClusterView.ReadAsync(node.Link, cancellationToken);
            _cluster ??= view;
            return view.Nodes.Where(n => !n.IsUnknown).Select(n => n.Address!);
        }

        // Sentinels list all servers. Without Sentinels, primaries and replicas list each other.
        if (Service is not null || _isManaged)
        {
            return [];
        }

        if (server.Replication.IsPrimary)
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
                var isOpen = await IsOpenAsync(address, reached, cancellationToken);
                var node = new NodeSession(link, LocalServer.IsLoopback(reached), isOpen, _notExamined);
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
