using System.ComponentModel;
using System.Diagnostics;
using Microsoft.Extensions.Configuration;

namespace AspireRedis.Hosting.Containers;

/// <summary>
/// Runs commands with the container engine that Aspire uses, such as Docker. Aspire detects the engine too late to choose between
/// containers and executables. Aspire also cannot pause a container or assign an address to it.
/// </summary>
internal sealed class ContainerEngine
{
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(30);

    private ContainerEngine(string client) => Client = client;

    /// <summary>Gets the name of the command-line client.</summary>
    public string Client { get; }

    /// <summary>Returns the first engine that is running; null if there is none.</summary>
    public static ContainerEngine? Find(IConfiguration configuration)
    {
        // Aspire reads the same settings to choose its engine.
        var chosen = configuration["ASPIRE_CONTAINER_RUNTIME"] ?? configuration["DOTNET_ASPIRE_CONTAINER_RUNTIME"];
        string[] clients = string.IsNullOrWhiteSpace(chosen) ? ["docker", "podman"] : [chosen];
        return clients.Select(client => new ContainerEngine(client)).FirstOrDefault(engine => engine.Answers());
    }

    /// <summary>Runs a command and returns its output.</summary>
    /// <exception cref="InvalidOperationException">
    /// The command failed or timed out. If it failed, the message contains its error output.
    /// </exception>
    public async Task<string> RunAsync(CancellationToken cancellationToken, params string[] arguments)
    {
        using var process = Start(arguments);
        var output = process.StandardOutput.ReadToEndAsync(cancellationToken);
        var error = process.StandardError.ReadToEndAsync(cancellationToken);
        using var bound = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        bound.CancelAfter(s_bound);
        try
        {
            await process.WaitForExitAsync(bound.Token);
        }
        catch (OperationCanceledException)
        {
            process.Kill(entireProcessTree: true);
            cancellationToken.ThrowIfCancellationRequested();
            throw new InvalidOperationException(
                $"'{Client} {string.Join(' ', arguments)}' did not finish within {s_bound.TotalSeconds} s.");
        }
        var printed = await output;
        return process.ExitCode == 0
            ? printed.Trim()
            : throw new InvalidOperationException($"'{Client} {string.Join(' ', arguments)}' failed: {(await error).Trim()}");
    }

    private bool Answers()
    {
        try
        {
            using var process = Start(["info"]);
            // Reads and discards the output, because the command would block if the pipe were full.
            process.OutputDataReceived += static (_, _) => { };
            process.ErrorDataReceived += static (_, _) => { };
            process.BeginOutputReadLine();
            process.BeginErrorReadLine();
            if (process.WaitForExit(s_bound))
            {
                return process.ExitCode == 0;
            }
            process.Kill(entireProcessTree: true);
            return false;
        }
        catch (Win32Exception)
        {
            return false;
        }
    }

    private Process Start(string[] arguments) => Process.Start(new ProcessStartInfo(Client, arguments)
    {
        RedirectStandardOutput = true,
        RedirectStandardError = true,
    })!;
}
