using System.Globalization;
using AspireRedis.Harness;
using AspireRedis.Harness.Network;

namespace AspireRedis.Chaos.Shop;

/// <summary>Runs one instance of a service. Its process can be killed and restarted.</summary>
/// <param name="name">The instance name, such as <c>orders-1</c>.</param>
/// <param name="project">The project name.</param>
/// <param name="port">The port that the instance listens on.</param>
/// <param name="logFile">The log file for all processes of this instance.</param>
/// <param name="host">The address that the instance listens on.</param>
internal sealed class ServiceInstance(string name, string project, int port, string logFile, string host = SimulatedNetwork.Actual)
    : IAsyncDisposable
{
    private static readonly HttpClient s_probe = ShopKeys.NewClient(timeout: TimeSpan.FromSeconds(5));

    private ServiceProcess? _process;
    private bool _killed;

    public string Name => name;

    public string Project => project;

    public int Port => port;

    public string LogFile => logFile;

    public int? ProcessId => _process is { HasExited: false } process ? process.ProcessId : null;

    /// <summary>Gets a description of the first unexpected exit, or null if there was none.</summary>
    public string? Crash { get; private set; }

    /// <summary>Gets the URL that other processes use.</summary>
    public Uri Address { get; } = new(string.Create(CultureInfo.InvariantCulture, $"http://{SimulatedNetwork.Announced}:{port}"));

    /// <summary>Starts the instance if it is not running.</summary>
    /// <param name="common">The environment variables that all services share.</param>
    public async Task StartAsync(IReadOnlyDictionary<string, string?> common)
    {
        if (_process is { HasExited: false })
        {
            return;
        }
        if (_process is not null)
        {
            if (!_killed)
            {
                Crash ??= $"{name} exited unexpectedly with code {_process.ExitCode}; see {logFile}";
            }
            await _process.DisposeAsync();
        }
        _killed = false;
        var environment = ShopServices.OfInstance(common, project,
            string.Create(CultureInfo.InvariantCulture, $"http://{host}:{port}"));
        _process = ServiceProcess.StartDotNet(BuiltProject.Path(project), environment, logFile: logFile);
    }

    public void Kill()
    {
        _killed = true;
        _process?.Kill();
    }

    /// <summary>Sends SIGTERM and waits until the process has exited.</summary>
    public async Task StopAsync(CancellationToken cancellationToken)
    {
        if (_process is { HasExited: false } process)
        {
            _killed = await process.StopAsync(cancellationToken: cancellationToken) == 0;
        }
    }

    public void Freeze() => _process?.Freeze();

    public void Thaw() => _process?.Thaw();

    /// <returns>Null if the instance is healthy; otherwise, its health report.</returns>
    public async Task<string?> MissingAsync(CancellationToken cancellationToken)
    {
        try
        {
            using var response = await s_probe.GetAsync(
                new Uri(string.Create(CultureInfo.InvariantCulture, $"http://{host}:{port}/health")), cancellationToken);
            return response.IsSuccessStatusCode ? null
                : $"{name} responds with {(int)response.StatusCode} {await response.Content.ReadAsStringAsync(cancellationToken)}";
        }
        catch (Exception e) when (!cancellationToken.IsCancellationRequested && e is HttpRequestException or OperationCanceledException)
        {
            return $"{name} does not respond: {e.Message}";
        }
    }

    public async ValueTask DisposeAsync()
    {
        if (_process is not null)
        {
            await _process.DisposeAsync();
        }
    }
}
