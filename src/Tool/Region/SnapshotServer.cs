using System.ComponentModel;
using System.Diagnostics;
using System.Net.Sockets;
using AspireRedis.Coordination.Connection;
using AspireRedis.Regions;

namespace AspireRedis.Tool.Region;

/// <summary>A local <c>redis-server</c> that loads a backup. The server listens only on a Unix socket, and never saves its data.</summary>
internal sealed class SnapshotServer : IAsyncDisposable
{
    private static readonly TimeSpan s_loadTimeout = TimeSpan.FromMinutes(15);
    private static readonly TimeSpan s_pollInterval = TimeSpan.FromMilliseconds(100);

    // The path of a Unix socket can have at most 107 characters, so the socket cannot be in the backup folder.
    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("redis-");
    private readonly Process _process;
    private readonly NodeLink _link;

    /// <exception cref="RegionException"><c>redis-server</c> cannot be started.</exception>
    public SnapshotServer(string file)
    {
        var name = Environment.GetEnvironmentVariable("REDIS_SERVER") is { Length: > 0 } other ? other : "redis-server";
        var path = Path.GetFullPath(file);
        _link = new NodeLink(new UnixDomainSocketEndPoint(Socket), reachedAt: null, new(), TimeSpan.FromMinutes(1));
        try
        {
            _process = Process.Start(name,
            [
                "--port", "0",
                "--unixsocket", Socket,
                "--unixsocketperm", "700",
                "--logfile", Log,
                "--dir", Path.GetDirectoryName(path)!,
                "--dbfilename", Path.GetFileName(path),
                "--save", "",
                "--appendonly", "no",
                "--daemonize", "no",
            ]);
        }
        catch (Win32Exception e)
        {
            _directory.Delete(recursive: true);
            throw new RegionException(
                $"Cannot start '{name}', which reads the backup: {e.Message}. "
                + "Set REDIS_SERVER to the path of redis-server.",
                isChanged: false,
                e);
        }
    }

    private string Socket => Path.Combine(_directory.FullName, "socket");

    private string Log => Path.Combine(_directory.FullName, "log");

    /// <summary>Waits until the server has loaded the backup.</summary>
    /// <exception cref="RegionException">The server cannot load the backup.</exception>
    public async Task<NodeLink> LoadAsync(CancellationToken cancellationToken)
    {
        var started = Stopwatch.GetTimestamp();
        while (!_process.HasExited && Stopwatch.GetElapsedTime(started) < s_loadTimeout)
        {
            // This command fails while the server is loading.
            if (await _link.TryAsync(cancellationToken, ["DBSIZE"]) is not null)
            {
                return _link;
            }

            await Task.Delay(s_pollInterval, cancellationToken);
        }

        var reason = File.Exists(Log) ? File.ReadLines(Log).LastOrDefault() : null;
        throw new RegionException($"redis-server cannot load the backup: {reason}");
    }

    public async ValueTask DisposeAsync()
    {
        await _link.DisposeAsync();
        _process.Kill();
        await _process.WaitForExitAsync(CancellationToken.None);
        _process.Dispose();
        _directory.Delete(recursive: true);
    }
}
