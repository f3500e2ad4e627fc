using System.Globalization;
using System.Net;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Tool.Doctor.Reading;

/// <summary>Finds all nodes of a deployment, starting with the endpoints in the connection string, and reads their state.</summary>
internal sealed class DeploymentReader(ConnectionChoice choice)
{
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
            var id = (string)(await node.AskAsync(cancellationToken, "SENTINEL", "MYID"))!;
            if (sentinels.ContainsKey(id))
            {
                return [];
            }
            var master = Replies.Texts(await node.AskAsync(cancellationToken, "SENTINEL", "MASTER", service));
            servers.Add(AddressOf(master)!);
            foreach (var replica in Replies.Items(await node.AskAsync(cancellationToken, "SENTINEL", "REPLICAS", service)))
            {
                servers.Add(AddressOf(Replies.Texts(replica))!);
            }
            string? refusal = null;
            try
            {
                await node.AskAsync(cancellationToken, "SENTINEL", "CKQUORUM", service);
            }
            catch (RedisServerException e) when (e.Kind != RedisErrorKind.NoPermission)
            {
                refusal = e.Message;
            }
            sentinels.Add(id, new Sentinel(node.Address, node.IsLocal, node.IsOpen, Number(master, "quorum"),
                TimeSpan.FromMilliseconds(Number(master, "down-after-milliseconds")), Number(master, "num-other-sentinels") + 1, refusal));
            return Replies.Items(await node.AskAsync(cancellationToken, "SENTINEL", "SENTINELS", service))
                .Select(other => AddressOf(Replies.Texts(other))!);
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
                var view = ClusterView.Parse((string)(await node.AskAsync(cancellationToken, "CLUSTER", "NODES"))!, EndPointCollection.TryParse(node.Address)!);
                cluster ??= view;
                return view.Nodes.Where(n => !n.IsUnknown).Select(n => n.Address!);
            }
            // Sentinels list all servers. Without Sentinels, primaries and replicas list each other.
            return !string.IsNullOrEmpty(choice.Options.ServiceName) || server.IsManaged ? []
                : server.IsPrimary ? server.Info.Replicas.Select(r => NodeAddress.Parse(r["ip"], r["port"])!)
                : [NodeAddress.Parse(server.Info["master_host"], server.Info["master_port"])!];
        }, cancellationToken);
        return ([.. servers.Values.OrderBy(s => !s.IsPrimary).ThenBy(s => s.Address, StringComparer.Ordinal)], cluster);
    }

    private async Task StreamsAsync(Node node, CancellationToken cancellationToken)
    {
        if (choice.Options.DefaultDatabase is { } database and > 0)
        {
            await node.TryAsync(cancellationToken, "SELECT", database);
        }
        var (streams, areAll) = await StreamsReader.ReadAsync(node, cancellationToken);
        _streams.AddRange(streams);
        if (!areAll)
        {
            _refused.Add($"{node.Address} has too many keys, so some streams were not examined");
        }
    }

    /// <summary>Visits the given nodes, and then all nodes that they list.</summary>
    private async Task VisitAsync(
        IEnumerable<EndPoint> first, Func<Node, Task<IEnumerable<EndPoint>>> askAsync, CancellationToken cancellationToken)
    {
        var (known, open) = (first.ToHashSet(), new Queue<EndPoint>(first));
        while (open.TryDequeue(out var address))
        {
            try
            {
                await using var node = await Node.OpenAsync(address, choice, _refused, cancellationToken);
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

    private UnreachableException Unreachable(string what)
        => new($"{what}: {string.Join("; ", _silent.Select(s => s.Reason).Concat(_refused).DefaultIfEmpty("there are no endpoints"))}");

    private static EndPoint? AddressOf(IReadOnlyDictionary<string, string> fields) => NodeAddress.Parse(fields["ip"], fields["port"]);

    private static int Number(IReadOnlyDictionary<string, string> fields, string name)
        => int.Parse(fields[name], CultureInfo.InvariantCulture);
}

/// <summary>The exception that is thrown when no node of the deployment responds.</summary>
internal sealed class UnreachableException(string message) : Exception(message);
