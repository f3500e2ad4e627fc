using System.Net.NetworkInformation;

namespace AspireRedis.AppHost;

/// <summary>Lets the shop share a developer's machine with other programs, and with a second attempt to start it.</summary>
internal static class LocalRun
{
    /// <summary>Acquires the lock that prevents two runs in one folder. <c>./run</c> acquires the same lock before it builds.</summary>
    /// <exception cref="InvalidOperationException">Another run holds the lock.</exception>
    public static FileStream Lock(string directory)
    {
        var state = Path.Combine(Directory.CreateDirectory(directory).FullName, "state");
        try
        {
            var held = new FileStream(Path.Combine(directory, "lock"), FileMode.OpenOrCreate, FileAccess.ReadWrite, FileShare.None);
            File.WriteAllText(state, $"running {Environment.ProcessId}\n");
            return held;
        }
        catch (IOException) when (File.Exists(state))
        {
            throw new InvalidOperationException(
                $"The shop is already running. To stop it, press Ctrl+C in its terminal or run 'kill {File.ReadAllText(state).Split()[1]}'.");
        }
    }

    /// <summary>
    /// Moves the dashboard to other ports if its usual ones are taken. Call this before the builder reads the environment.
    /// </summary>
    public static void AvoidTakenDashboardPorts()
    {
        string[] names =
        [
            "ASPNETCORE_URLS",
            "ASPIRE_DASHBOARD_OTLP_ENDPOINT_URL",
            "ASPIRE_RESOURCE_SERVICE_ENDPOINT_URL",
        ];
        foreach (var name in names)
        {
            if (Uri.TryCreate(Environment.GetEnvironmentVariable(name), UriKind.Absolute, out var url))
            {
                Environment.SetEnvironmentVariable(name, $"{url.Scheme}://{url.Host}:{FreePortFrom(url.Port)}");
            }
        }
    }

    /// <summary>
    /// Lets Aspire choose a port for each service whose usual one is taken. Otherwise, its address would reach the other program.
    /// </summary>
    public static void AvoidTakenPorts(this IDistributedApplicationBuilder builder)
    {
        var endpoints = builder.Resources.SelectMany(resource => resource.Annotations.OfType<EndpointAnnotation>());
        foreach (var endpoint in endpoints)
        {
            if (endpoint is { UriScheme: "http", Port: { } port } && FreePortFrom(port) != port)
            {
                endpoint.Port = null;
            }
        }
    }

    /// <summary>Writes a file that only its owner may read. Scripts wait for such files, so it appears only when it is complete.</summary>
    public static void WritePrivateFile(string path, string text)
    {
        var create = new FileStreamOptions { Mode = FileMode.CreateNew, Access = FileAccess.Write };
        if (!OperatingSystem.IsWindows())
        {
            create.UnixCreateMode = UnixFileMode.UserRead | UnixFileMode.UserWrite;
        }
        File.Delete($"{path}.new");
        using (var file = new StreamWriter($"{path}.new", create))
        {
            file.Write(text);
        }
        File.Move($"{path}.new", path, overwrite: true);
    }

    private static int FreePortFrom(int port)
    {
        var listeners = IPGlobalProperties.GetIPGlobalProperties().GetActiveTcpListeners();
        return Enumerable.Range(port, 1000)
            .Except(listeners.Select(listener => listener.Port))
            .First();
    }
}
