using System.Globalization;
using System.Text;
using AspireRedis.Hosting;

namespace AspireRedis.Topology;

/// <summary>Builds the text of a Redis configuration file, and quotes values where necessary.</summary>
internal sealed class ConfigurationWriter
{
    private readonly StringBuilder _text = new();

    public void Line(string directive, params ReadOnlySpan<object> arguments)
    {
        _text.Append(directive);
        foreach (var argument in arguments)
        {
            var value = Convert.ToString(argument, CultureInfo.InvariantCulture)!;
            _text.Append(' ').Append(Quote(value));
        }

        _text.Append('\n');
    }

    public void Raw(string line) => _text.Append(line).Append('\n');

    public void RawAll(IEnumerable<string> lines)
    {
        foreach (var line in lines)
        {
            Raw(line);
        }
    }

    /// <summary>Adds the settings that all nodes have: address, TLS, data directory and password.</summary>
    public void Node(RedisNode node, RedisNodeOptions options, string dataDirectory)
    {
        Raw($"bind {options.Bind ?? node.Host}");
        if (options.Tls is not { } tls)
        {
            Line("port", node.Port);
        }
        else
        {
            Line("port", 0);
            Line("tls-port", node.Port);
            Line("tls-cert-file", tls.OnNodes.CertificateFile);
            Line("tls-key-file", tls.OnNodes.KeyFile);
            Line("tls-ca-cert-file", tls.OnNodes.CaFile);
            Line("tls-auth-clients", tls.RequiresClientCertificate ? "yes" : "no");
            // Sentinels also need this setting, for their connections to servers and other Sentinels.
            Line("tls-replication", "yes");
        }

        Line("protected-mode", options.Login is null ? "no" : "yes");
        Line("daemonize", "no");
        Line("dir", dataDirectory);
        if (options.Password is { } password)
        {
            Line("requirepass", password);
        }
    }

    /// <summary>Adds the settings for replication and the memory limit.</summary>
    public void ReplicationAndMemory()
    {
        // By default, a primary waits 5 seconds for more replicas before it starts a full synchronization.
        Line("repl-diskless-sync-delay", 0);
        // Otherwise, a replica does not respond while it deletes its old data before a full synchronization. With a few hundred megabytes,
        // this takes seconds.
        Line("replica-lazy-flush", "yes");
        // The marks of a whole deduplication period expire together.
        Line("lazyfree-lazy-expire", "yes");
        // The default of 1 MB fills up within seconds. A replica that was disconnected for longer would need a full synchronization.
        Line("repl-backlog-size", "64mb");
        // Without a limit, a flood of writes could use up the machine's memory.
        Line("maxmemory", "1gb");
    }

    public override string ToString() => _text.ToString();

    private static string Quote(string value)
    {
        if (value.Length > 0 && value.All(c => char.IsAsciiLetterOrDigit(c) || c is '.' or '-' or '_' or '/' or ':'))
        {
            return value;
        }

        var escaped = value
            .Replace("\\", "\\\\", StringComparison.Ordinal)
            .Replace("\"", "\\\"", StringComparison.Ordinal);
        return $"\"{escaped}\"";
    }
}
