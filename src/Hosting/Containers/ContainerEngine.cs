using AspireRedis.Hosting.Resources;
using Microsoft.Extensions.Configuration;

namespace AspireRedis.Hosting.Containers;

/// <summary>
/// Runs commands with the container engine that Aspire uses, such as Docker. Aspire detects the engine too late to choose between
/// containers and executables. Aspire also cannot pause a container or assign an address to it.
/// </summary>
internal sealed class ContainerEngine
{
    private ContainerEngine(string client) => Client = client;

    /// <summary>Gets the name of the command-line client.</summary>
    public string Client { get; }

    /// <summary>Returns the first engine that is running; null if there is none.</summary>
    public static ContainerEngine? Find(IConfiguration configuration)
    {
        // Aspire reads the same settings to choose its engine.
        var chosen = configuration["ASPIRE_CONTAINER_RUNTIME"] ?? configuration["DOTNET_ASPIRE_CONTAINER_RUNTIME"];
        string[] clients = string.IsNullOrWhiteSpace(chosen) ? ["docker", "podman"] : [chosen];
        return clients
            .Select(client => new ContainerEngine(client))
            .FirstOrDefault(engine => engine.IsRunning());
    }

    /// <summary>Runs a command and returns its output.</summary>
    /// <exception cref="InvalidOperationException">
    /// The command failed or timed out. If it failed, the message contains its error output.
    /// </exception>
    public Task<string> RunAsync(CancellationToken cancellationToken, params string[] arguments)
        => ExternalProgram.RunAsync(Client, arguments, cancellationToken);

    /// <summary>Runs a command and returns the lines of its output that are not empty.</summary>
    /// <inheritdoc cref="RunAsync" path="/exception"/>
    public async Task<string[]> ListAsync(CancellationToken cancellationToken, params string[] arguments)
    {
        var output = await RunAsync(cancellationToken, arguments);
        return output.Split('\n', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries);
    }

    private bool IsRunning()
    {
        try
        {
            ExternalProgram.Run(Client, "info");
            return true;
        }
        catch (InvalidOperationException)
        {
            return false;
        }
    }
}
