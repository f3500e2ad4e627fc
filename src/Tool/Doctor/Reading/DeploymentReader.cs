using System.Net;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Tool.Doctor.Reading;

/// <summary>Finds all nodes of a deployment, starting with the endpoints in the connection string, and reads their state.</summary>
internal sealed class DeploymentReader(ConnectionChoice choice)
{
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(3);

    private readonly List<string> _refused = [];
    private readonly List<(string Node, string Reason)> _silent = [];
    private readonly List<StreamState> _streams = [];

    /// <exception cref="UnreachableException">No node responds.</exception>
    public async Task<Deployment> ReadAsync(CancellationToken cancellationToken)
    {
        var service = string.IsNullOrEmpty(choice.Options.ServiceName) ? null : choice.Options.ServiceName;
        IReadOnlyList<Sentinel> sentinels = [];
        IEnumerable<EndPoint> nodes = choice.Options.EndPoints;
        if (service is not null)
        {
            (sentinels, nodes) = await SentinelsAsync(service, cancellationToken);
        }
        await NodeTls.UseSeedNameIfNeededAsync(choice.Options, cancellationToken);
        var (servers, cluster) = await ServersAsync(nodes, cancellationToken);
        return servers.Count == 0 ? throw Unreachable("No Redis server responds")
            : new Deployment(service, servers, sentinels, cluster, _silent, _streams,
                [.. _refused.Distinct(StringComparer.Ordinal).Order(StringComparer.Ordinal)]);
    }

    private async Task<(IReadOnlyList<Sentinel> Sentinels, IEnumerable<EndPoint> Servers)> SentinelsAsync(
        string service, CancellationToken cancellationToken)
    {
        var (sentinels, servers) = (new Dictionary<string, Sentinel>(StringComparer.Ordinal), new HashSet<EndPoint>());
        await VisitAsync(choice.Options.EndPoints, async node =>
        {
            var view = await SentinelView.ReadAsync(node.Link, service, TimeProvider.System, cancellationToken);
            var others = view.Others.Select(other => other.Node).ToList();
            // A Sentinel can have several addresses.
            sentinels.TryAdd(view.Id,
                new Sentinel(node.Link.Name, node.IsLocal, node.IsOpen, view.Quorum, view.DownAfter, others.Count + 1, view.Obstacle));
            servers.UnionWith([view.Primary, .. view.Listed.Select(listed => listed.Node!).Except(others)]);
            return others;
        }, cancellationToken);
        return sentinels.Count == 0 ? throw Unreachable($"No Sentinel knows the service '{service}'")
            : ([.. sentinels.Values.OrderBy(s => s.Address, StringComparer.Ordinal)], servers);
    }

    private async Task<(IReadOnlyList<Server> Servers, ClusterView? Cluster)> ServersAsync(
        IEnumerable<EndPoint> nodes, CancellationToken cancellationToken)
    {
        var servers = new Dictionary<string, Server>(StringComparer.Ordinal);
        ClusterView? cluster = null;
        await VisitAsync(nodes, async node =>
        {
            var server = await ServerReader.ReadAsync(node, choice.Options.Ssl, cancellationToken);
            // A server can have several addresses.
            if (!servers.TryAdd(server.Info.Find("run_id") ?? server.Address, server))
            {
                return [];
            }
            if (server.IsPrimary)
            {
                await StreamsAsync(node, cancellationToken);
            }
            if (server.Info.Find("cluster_enabled") == "1")
            {
                var view = await ClusterView.ReadAsync(node.Link, cancellationToken);
                cluster ??= view;
                return view.Nodes.Where(n => !n.IsUnknown).Select(n => n.Address!);
            }
            // Sentinels list all servers. Without Sentinels, primaries and replicas list each other.
            return !string.IsNullOrEmpty(choice.Options.ServiceName) || server.IsManaged ? []
                : server.IsPrimary ? server.Info.Replicas.Select(r => r.Address!)
                : [NodeAddress.Parse(server.Info["master_host"], server.Info["master_port"])!];
        }, cancellationToken);
        return ([.. servers.Values.OrderBy(s => !s.IsPrimary).ThenBy(s => s.Address, StringComparer.Ordinal)], cluster);
    }

    private async Task StreamsAsync(Visit node, CancellationToken cancellationToken)
    {
        if (choice.Options.DefaultDatabase is { } database and > 0)
        {
            await node.TryAsync(cancellationToken, "SELECT", database);
        }
        var (streams, areAll) = await StreamsReader.ReadAsync(node, cancellationToken);
        _streams.AddRange(streams);
        if (!areAll)
        {
            _refused.Add($"{node.Link.Name} has too many keys, so some streams were not examined");
        }
    }

    /// <summary>Visits the given nodes, and then all nodes that they list.</summary>
    private async Task VisitAsync(
        IEnumerable<EndPoint> first, Func<Visit, Task<IEnumerable<EndPoint>>> askAsync, CancellationToken cancellationToken)
    {
        var (known, open) = (first.ToHashSet(), new Queue<EndPoint>(first));
        while (open.TryDequeue(out var address))
        {
            try
            {
                var reached = choice.Map?.Of(address) ?? address;
                await using var link = new NodeLink(address, reached, choice.Options, s_bound);
                var isLocal = reached is DnsEndPoint { Host: "localhost" }
                    || (reached is IPEndPoint ip && IPAddress.IsLoopback(ip.Address));
                var node = new Visit(link, isLocal, await IsOpenAsync(address, reached, cancellationToken), _refused);
                await node.TryAsync(cancellationToken, "CLIENT", "SETNAME", Visit.ClientName);
                foreach (var other in (await askAsync(node)).Where(known.Add))
                {
                    open.Enqueue(other);
                }
            }
            catch (Exception e) when (e is IOException or TimeoutException)
            {
                _silent.Add((EndPointCollection.ToString(address), e.Message));
            }
            catch (RedisServerException e)
            {
                // The node is running but rejects the credentials, for example because it belongs to another region.
                _refused.Add($"{EndPointCollection.ToString(address)} rejects the user: {e.Message}");
            }
        }
    }

    /// <summary>Returns true if a node accepts clients without a password.</summary>
    private async Task<bool> IsOpenAsync(EndPoint address, EndPoint reached, CancellationToken cancellationToken)
    {
        var anonymous = choice.Options.Clone();
        (anonymous.User, anonymous.Password) = (null, null);
        await using var stranger = new NodeLink(address, reached, anonymous, s_bound);
        try
        {
            return await stranger.ExecuteAsync(cancellationToken, "PING") is "PONG";
        }
        catch (RedisServerException e)
        {
            // Any other error, such as LOADING, means that the node has accepted the client.
            return e.Kind is not (RedisErrorKind.NoAuth or RedisErrorKind.NoPermission);
        }
    }

    private UnreachableException Unreachable(string what)
        => new($"{what}: {string.Join("; ", _silent.Select(s => s.Reason).Concat(_refused).DefaultIfEmpty("there are no endpoints"))}");
}
