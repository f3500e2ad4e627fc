using System.ComponentModel;
using System.Diagnostics;

namespace AspireRedis.Hosting.Resources;

/// <summary>Runs short-lived programs, such as the client of a container engine.</summary>
internal static class ExternalProgram
{
    /// <summary>Runs a program and returns its output. The program is killed after <paramref name="timeoutSeconds"/>.</summary>
    /// <exception cref="InvalidOperationException">The program could not be started, failed, or timed out.</exception>
    public static async Task<string> RunAsync(
        string program,
        IEnumerable<string> arguments,
        CancellationToken cancellationToken,
        int timeoutSeconds = 30)
    {
        var command = string.Join(' ', arguments.Prepend(program));
        using var process = new Process();
        process.StartInfo = new(program, arguments)
        {
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        try
        {
            process.Start();
            var output = process.StandardOutput.ReadToEndAsync(cancellationToken);
            var error = process.StandardError.ReadToEndAsync(cancellationToken);
            await Task.WhenAll(process.WaitForExitAsync(cancellationToken), output, error)
                .WaitAsync(TimeSpan.FromSeconds(timeoutSeconds), cancellationToken)
                .ConfigureAwait(false);
            if (process.ExitCode != 0)
            {
                throw new InvalidOperationException($"'{command}' failed: {error.Result.Trim()}");
            }

            return output.Result.Trim();
        }
        catch (Win32Exception e)
        {
            throw new InvalidOperationException($"{program} cannot be started: {e.Message}", e);
        }
        catch (Exception e) when (e is TimeoutException or OperationCanceledException)
        {
            process.Kill(entireProcessTree: true);
            cancellationToken.ThrowIfCancellationRequested();
            throw new InvalidOperationException($"'{command}' did not finish within {timeoutSeconds} s.", e);
        }
    }

    /// <summary>Works like <see cref="RunAsync"/>, for Aspire's synchronous builder methods.</summary>
    public static string Run(string program, params string[] arguments)
        => RunAsync(program, arguments, CancellationToken.None).GetAwaiter().GetResult();
}
