using AspireRedis.LocalServers;

namespace AspireRedis.Harness;

/// <summary>One run of a program under test, either in a child process or in the test process.</summary>
public abstract class RunningService(string name) : IAsyncDisposable
{
    private const int ShownOutput = 8 * 1024;

    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(90);

    // The timeout is short, because a service may accept a connection and never respond. The health endpoint lists failed checks only for
    // requests with the operator key.
    private static readonly HttpClient s_probe = ShopKeys.NewClient(timeout: TimeSpan.FromSeconds(5));

    public string Name => name;

    public abstract bool HasExited { get; }

    /// <summary>Gets the exit code, or 128 plus the signal number if a signal ended the process. Null if there is none.</summary>
    public virtual int? ExitCode => null;

    /// <summary>Gets the log that the program has written so far.</summary>
    public abstract string Output { get; }

    /// <summary>Returns null if a GET request to <paramref name="url"/> succeeds; otherwise, a description of the problem.</summary>
    public static async Task<string?> MissingAsync(Uri url, CancellationToken cancellationToken)
    {
        try
        {
            using var response = await s_probe.GetAsync(url, cancellationToken);
            return response.IsSuccessStatusCode ? null
                : $"responds with {(int)response.StatusCode} {await response.Content.ReadAsStringAsync(cancellationToken)}";
        }
        catch (Exception e) when (!cancellationToken.IsCancellationRequested && e is HttpRequestException or OperationCanceledException)
        {
            return $"does not respond: {e.Message}";
        }
    }

    /// <summary>Waits until a GET request to <paramref name="url"/> succeeds. Fails immediately if the program exits first.</summary>
    public Task WaitHealthyAsync(Uri url, TimeSpan? bound = null, CancellationToken cancellationToken = default)
        => UntilAsync(token => MissingAsync(url, token), $"{name} is healthy at {url}", bound, cancellationToken);

    /// <summary>Waits until the output contains the given text. Fails immediately if the program exits first.</summary>
    public Task WaitForOutputAsync(string text, TimeSpan? bound = null, CancellationToken cancellationToken = default) => UntilAsync(
        _ => Task.FromResult(Output.Contains(text, StringComparison.Ordinal) ? null : "other output"),
        $"{name} prints '{text}'", bound, cancellationToken);

    public abstract ValueTask DisposeAsync();

    protected string WithOutput(string message) => $"{message}\nLast output:\n{string.Concat(Output.TakeLast(ShownOutput))}";

    private async Task UntilAsync(
        Func<CancellationToken, Task<string?>> missing, string what, TimeSpan? bound, CancellationToken cancellationToken)
    {
        try
        {
            await Poll.UntilAsync(
                async token =>
                {
                    // The program may meet the condition just before it exits, so the order of these two checks matters.
                    var (hasExited, problem) = (HasExited, await missing(token));
                    return hasExited && problem is not null
                        ? throw new StopWaitingException(WithOutput($"{name} has ended (exit code {ExitCode}). Expected: {what}."))
                        : problem;
                },
                bound ?? s_bound, what, cancellationToken);
        }
        catch (TimeoutException e)
        {
            throw new TimeoutException(WithOutput(e.Message), e);
        }
    }
}
