using System.Diagnostics;
using AspireRedis.Topology;

namespace AspireRedis.Harness;

/// <summary>A PostgreSQL server with an empty data directory.</summary>
public sealed class LocalPostgres : IAsyncDisposable
{
    // Debian does not add the programs to PATH. PostgreSQL refuses to run as root.
    private const string Script =
        """
        PATH=$PATH:$(printf '%s:' /usr/lib/postgresql/*/bin)
        command -v initdb || { echo "PostgreSQL is missing. 'eng/setup --postgres' installs it."; exit 1; }
        if [ "$(id -u)" = 0 ]; then
            chown nobody .
            as='setpriv --reuid=nobody --regid=65534 --clear-groups'
        fi
        if [ -d data ]; then
            rm -f data/postmaster.pid
        elif [ -n "$PRIMARY_PORT" ]; then
            $as pg_basebackup -D data -U postgres -h 127.0.0.1 -p "$PRIMARY_PORT" --write-recovery-conf --checkpoint=fast --no-sync || exit
        else
            $as initdb -D data -U postgres --auth=trust --encoding=UTF8 --no-locale --no-sync || exit
        fi
        exec $as postgres -D data -c listen_addresses=127.0.0.1 -c unix_socket_directories= "$@"
        """;

    private readonly TemporaryDirectory _directory = new();
    private readonly int _port = PortAllocator.Next();
    private readonly string[] _settings;
    private ServiceProcess _server;

    /// <summary>Starts the server.</summary>
    /// <param name="settings">The server's settings, such as <c>fsync=off</c>.</param>
    public LocalPostgres(params string[] settings)
        : this(settings, primaryPort: null)
    {
    }

    private LocalPostgres(string[] settings, int? primaryPort)
    {
        _settings = settings;
        _server = Start(primaryPort);
    }

    public string ConnectionString => $"Host=127.0.0.1;Port={_port};Username=postgres";

    /// <summary>Waits until the server accepts connections.</summary>
    public Task WaitUntilReadyAsync() => _server.WaitForOutputAsync("database system is ready to accept");

    /// <summary>Starts a streaming replica of this server, with the same settings. This server must be ready.</summary>
    public LocalPostgres StartReplica() => new(_settings, _port);

    /// <summary>Sends SIGKILL to all processes of the server, starts it again, and waits until it has recovered.</summary>
    public async Task KillAndRestartAsync()
    {
        // Each process of PostgreSQL has a session of its own, so a signal to the group would reach only the first.
        using (var process = Process.GetProcessById(_server.ProcessId))
        {
            process.Kill(entireProcessTree: true);
        }

        await _server.DisposeAsync();
        _server = Start(primaryPort: null);

        // A new server fails to start while a dying process still uses the shared memory.
        await Eventually.TrueAsync(
            async () =>
            {
                if (_server.HasExited)
                {
                    await _server.DisposeAsync();
                    _server = Start(primaryPort: null);
                }

                return _server.Output.Contains("automatic recovery in progress", StringComparison.Ordinal);
            },
            "PostgreSQL recovers");
        await WaitUntilReadyAsync();
    }

    /// <summary>Stops the server, and deletes its data. PostgreSQL stops only after all clients have disconnected.</summary>
    public async ValueTask DisposeAsync()
    {
        if (!_server.HasExited)
        {
            await _server.StopAsync();
        }
        await _server.DisposeAsync();
        _directory.Dispose();
    }

    private ServiceProcess Start(int? primaryPort) => ServiceProcess.Start(
        "/bin/sh",
        ["-c", Script, "sh", $"--port={_port}", .. _settings.Select(setting => $"--{setting}")],
        new Dictionary<string, string?> { ["PRIMARY_PORT"] = $"{primaryPort}" },
        name: "PostgreSQL",
        workingDirectory: _directory.Path);
}
