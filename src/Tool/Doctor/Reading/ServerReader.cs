using AspireRedis.Coordination;
using AspireRedis.Coordination.Connection;

namespace AspireRedis.Tool.Doctor.Reading;

/// <summary>Reads the state of one server.</summary>
internal static class ServerReader
{
    public static async Task<ServerReading> ReadAsync(NodeSession node, CancellationToken cancellationToken)
    {
        var info = NodeFields.OfInfo((string)(await node.Link.ExecuteAsync(cancellationToken, "INFO"))!);
        var settings = await node.TryAsync(cancellationToken, ["CONFIG", "GET", "bind", .. ServerReading.SettingNames]);
        var commands = new ServerNeeds { ListsKeys = true }.Commands;
        var missing = await ServerCapabilities.ListMissingAsync(commands, command => node.Link.ExecuteAsync(cancellationToken, command));
        return new ServerReading(node.Link.Node, info, before: null, DateTimeOffset.UtcNow)
        {
            Settings = FieldsOf(settings),
            MissingCommands = missing,
        };
    }

    public static async Task<NodeAccess> ReadAccessAsync(
        NodeSession node,
        ServerReading server,
        bool isEncrypted,
        CancellationToken cancellationToken)
    {
        var isPrivate = server.Settings.Find("bind") is { } bind ? bind.Split(' ').All(IsLoopback) : node.IsLocal;
        return new NodeAccess(
            server.Node,
            LacksPassword: node.IsOpen && !isPrivate,
            LacksTls: !node.IsLocal && !isEncrypted,
            await FindUnrestrictedServicesAsync(node, cancellationToken));
    }

    // In the setting 'bind', a hyphen marks an optional address.
    private static bool IsLoopback(string address)
        => LocalServer.IsLoopback(NodeAddress.Parse(address.TrimStart('-'), "6379"));

    /// <summary>Returns the services that connect as a user with all permissions.</summary>
    private static async Task<List<string>> FindUnrestrictedServicesAsync(
        NodeSession node,
        CancellationToken cancellationToken)
    {
        var clients = (string?)await node.TryAsync(cancellationToken, "CLIENT", "LIST") ?? "";
        var servicesByUser = clients
            .Split('\n')
            .Where(client => IsService(FieldOf(client, "name")))
            .GroupBy(client => FieldOf(client, "user") ?? "default", client => FieldOf(client, "name")!.Split(':')[0]);

        List<string> unrestricted = [];
        foreach (var services in servicesByUser)
        {
            // DRYRUN checks the permission without running the command.
            if (await node.TryAsync(cancellationToken, "ACL", "DRYRUN", services.Key, "FLUSHALL") is "OK")
            {
                var names = services.Distinct().Order(StringComparer.Ordinal);
                unrestricted.Add($"{string.Join(", ", names)} as {services.Key}");
            }
        }

        return unrestricted;
    }

    /// <summary>Returns a field from a line of <c>CLIENT LIST</c>; null if it is missing.</summary>
    private static string? FieldOf(string client, string name)
    {
        var prefix = $"{name}=";
        var field = client.Split(' ').FirstOrDefault(text => text.StartsWith(prefix, StringComparison.Ordinal));
        return field?[prefix.Length..];
    }

    // Apart from Sentinels and this tool, only services give their connections a name.
    private static bool IsService(string? clientName)
        => clientName is not (null or "" or NodeSession.ClientName)
            && !clientName.StartsWith("sentinel-", StringComparison.Ordinal);

    /// <summary>Converts a list of alternating names and values. A rejected command has no fields.</summary>
    private static NodeFields FieldsOf(object? reply)
    {
        var pairs = (reply as object?[] ?? []).Chunk(2);
        return new NodeFields(pairs.Select(pair => KeyValuePair.Create($"{pair[0]}", $"{pair[^1]}")));
    }
}
