using AspireRedis.Hosting.Executables;
using AspireRedis.Topology;

namespace AspireRedis.LocalServers;

/// <summary>
/// Runs one node of a topology as a local process with its own directory. The node exits when the current process does. Unix only. All
/// members are safe for concurrent use, but only one start, stop or restart runs at a time.
/// </summary>
public sealed class RedisProcess : IAsyncDisposable
{
    private static readonly Lazy<RedisServerBinary> s_binary = new(RedisServerBinary.Find);
    private static readonly TimeSpan s_startBound = TimeSpan.FromSeconds(60);
    private static readonly TimeSpan s_stopBound = TimeSpan.FromSeconds(30);

    // The time after which SIGTERM is sent again. A server ignores SIGTERM while it writes its first append-only file, as a replica does
    // after its first sync.
    private static readonly TimeSpan s_refusedStop = TimeSpan.FromMilliseconds(500);

    private readonly NodeLayout _layout;
    private readonly string _root;
    private readonly SemaphoreSlim _transition = new(1);
    private volatile ChildProcess? _child;

    private RedisProcess(RedisNode node, string root, NodeLayout layout)
    {
        _layout = layout;
        _root = root;
        Node = node;
    }

    /// <summary>Gets the node that runs in this process.</summary>
    internal RedisNode Node { get; }

    /// <summary>Gets the path of the directory with the node's configuration, data and log.</summary>
    public string Directory => RedisTopology.DirectoryOf(Node, _root);

    /// <summary>
    /// Gets the path of the node's log file, <c>redis.log</c> in <see cref="Directory"/>. Each restart appends to the file.
    /// </summary>
    public string LogFile => Path.Combine(Directory, "redis.log");

    /// <summary>Gets the options with which <c>redis-cli</c> connects to the node as an administrator.</summary>
    public IReadOnlyList<string> CliOptions
    {
        get
        {
            List<string> options = ["-u", $"redis://{Node.Address}"];
            if (_layout.Login is { } login)
            {
                options.AddRange(["--no-auth-warning", "--user", login.User ?? "default", "--pass", login.Password]);
            }
            if (_layout.Tls is { } tls)
            {
                options.AddRange(["--tls", "--cacert", tls.CaFile, "--cert", tls.CertificateFile, "--key", tls.KeyFile]);
            }
            return options;
        }
    }

    /// <summary>Gets the ID of the most recent <c>redis-server</c> process, even if that process has exited.</summary>
    public int ProcessId => _child?.Id ?? throw new InvalidOperationException($"{Node} was never started.");

    /// <summary>Gets a value that indicates whether the process exists. Also true for a suspended process.</summary>
    public bool IsRunning => _child is { HasExited: false };

    /// <summary>
    /// Gets the most recent exit code, or 128 plus the signal number if a signal ended the process. Null while the process is running.
    /// </summary>
    public int? ExitCode => _child?.ExitCode;

    /// <summary>Writes the node's configuration if it does not exist, starts the node and waits until it answers PING.</summary>
    /// <param name="layout">The topology.</param>
    /// <param name="node">The node to start.</param>
    /// <param name="root">The directory of the whole topology.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests. Cancellation kills the process.</param>
    /// <returns>The running node.</returns>
    /// <exception cref="InvalidOperationException">
    /// The executable was not found, the existing configuration uses another port, or the node exited immediately. The message contains the
    /// end of the log.
    /// </exception>
    /// <exception cref="TimeoutException">The node did not answer in time. The message contains the end of its log.</exception>
    internal static async Task<RedisProcess> StartAsync(
        NodeLayout layout, RedisNode node, string root, CancellationToken cancellationToken = default)
    {
        Requires.RedisServer();
        var process = new RedisProcess(node, root, layout);
        try
        {
            await process.StartAsync(cancellationToken);
            return process;
        }
        catch
        {
            await process.DisposeAsync();
            throw;
        }
    }

    /// <summary>Restarts the node in its last role and waits until it answers PING. Does nothing if the node is running.</summary>
    /// <param name="cancellationToken">The token to monitor for cancellation requests. Cancellation kills the process.</param>
    /// <returns>A task that completes when the node answers.</returns>
    /// <exception cref="InvalidOperationException">The node exited immediately. The message contains the end of its log.</exception>
    /// <exception cref="TimeoutException">The node did not answer in time. The message contains the end of its log.</exception>
    public async Task StartAsync(CancellationToken cancellationToken = default)
    {
        await _transition.WaitAsync(cancellationToken);
        try
        {
            await StartLockedAsync(cancellationToken);
        }
        finally
        {
            _transition.Release();
        }
    }

    /// <summary>
    /// Stops the node with SIGTERM, so that it can save its data. Sends SIGKILL after 30 s. Resumes the node first if it is
    /// suspended. Does nothing if the node has exited.
    /// </summary>
    /// <param name="cancellationToken">The token to monitor for cancellation requests. Cancellation does not send SIGKILL.</param>
    /// <returns>A task that completes when the process has exited.</returns>
    public async Task StopAsync(CancellationToken cancellationToken = default)
    {
        await _transition.WaitAsync(cancellationToken);
        try
        {
            if (_child is { } child)
            {
                await child.StopAsync(s_stopBound, s_refusedStop, cancellationToken);
            }
        }
        finally
        {
            _transition.Release();
        }
    }

    /// <summary>Stops the node with <see cref="StopAsync"/> if it is running, and starts it again.</summary>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>A task that completes when the node answers.</returns>
    /// <exception cref="InvalidOperationException">The node exited immediately. The message contains the end of its log.</exception>
    /// <exception cref="TimeoutException">The node did not answer in time. The message contains the end of its log.</exception>
    public async Task RestartAsync(CancellationToken cancellationToken = default)
    {
        await StopAsync(cancellationToken);
        await StartAsync(cancellationToken);
    }

    /// <summary>Sends SIGKILL and waits until the process has exited. Does nothing if it already has.</summary>
    public void Kill() => _child?.Kill();

    /// <summary>Suspends the node with SIGSTOP. Its sockets stay open, but it does not respond.</summary>
    public void Freeze() => _child?.Freeze();

    /// <summary>Resumes a suspended node with SIGCONT.</summary>
    public void Thaw() => _child?.Thaw();

    /// <summary>Returns the end of the log.</summary>
    /// <param name="maximum">The maximum number of bytes. Default 4096.</param>
    /// <returns>The text, or an empty string if there is none.</returns>
    public string LogTail(int maximum = 4096) => ChildProcess.ReadTail(LogFile, maximum);

    /// <summary>Stops the node, but keeps its directory.</summary>
    /// <returns>A task that completes when the process has exited.</returns>
    public async ValueTask DisposeAsync()
    {
        await StopAsync();
        _child?.Dispose();
    }

    internal Task<object?> ExecuteAsync(CancellationToken cancellationToken, params string[] command) =>
        Node.Address.ExecuteAsync(_layout.Login, _layout.Tls, cancellationToken, command);

    private async Task StartLockedAsync(CancellationToken cancellationToken)
    {
        if (IsRunning)
        {
            return;
        }

        _layout.WriteConfiguration(Node, _root);
        var child = ChildProcess.Start(s_binary.Value.Path, RedisTopology.Arguments(Node, _root), LogFile, Directory);
        var previous = _child;
        _child = child;
        previous?.Dispose();
        try
        {
            await Poll.UntilAsync(PingAsync, s_startBound, $"{Node} answers PING", cancellationToken);
        }
        catch (Exception e)
        {
            child.Kill();
            if (e is TimeoutException)
            {
                throw new TimeoutException($"{e.Message}\nEnd of {LogFile}:\n{LogTail()}", e);
            }

            throw;
        }

        async Task<string?> PingAsync(CancellationToken token)
        {
            if (child.HasExited)
            {
                throw new StopWaitingException($"{Node} exited immediately (exit code {child.ExitCode}). End of {LogFile}:\n{LogTail()}");
            }

            var reply = await ExecuteAsync(token, "PING");
            // Another program may be using the port and answering PING. The node then exits a moment later with "Address already in use".
            var info = await ExecuteAsync(token, "INFO", "server");
            return reply is "PONG" && info is string text && text.Contains($"process_id:{child.Id}\r\n", StringComparison.Ordinal)
                ? null
                : $"another program responds at {Node.Address}";
        }
    }
}
