using AspireRedis.LocalServers;
using Xunit;

namespace AspireRedis.Harness;

/// <summary>Waits for a condition and fails the test if the condition does not hold in time.</summary>
public static class Eventually
{
    /// <summary>The default time limit: 30 s, because test machines are often busy.</summary>
    public static readonly TimeSpan DefaultBound = TimeSpan.FromSeconds(30);

    /// <summary>Waits until <paramref name="condition"/> returns true. An exception counts as false.</summary>
    public static Task TrueAsync(Func<Task<bool>> condition, string what, TimeSpan? bound = null,
        CancellationToken cancellationToken = default) =>
        UntilAsync(async _ => await condition() ? null : "false", what, bound, cancellationToken);

    /// <inheritdoc cref="TrueAsync(Func{Task{bool}}, string, TimeSpan?, CancellationToken)"/>
    public static Task TrueAsync(Func<bool> condition, string what, TimeSpan? bound = null,
        CancellationToken cancellationToken = default) =>
        UntilAsync(_ => Task.FromResult(condition() ? null : "false"), what, bound, cancellationToken);

    /// <summary>
    /// Waits until <paramref name="assertions"/> succeeds. On timeout, the failure message contains the last exception's message.
    /// </summary>
    public static Task HoldsAsync(Func<Task> assertions, string what, TimeSpan? bound = null,
        CancellationToken cancellationToken = default) =>
        UntilAsync(
            async _ =>
            {
                await assertions();
                return null;
            },
            what,
            bound,
            cancellationToken);

    private static async Task UntilAsync(Func<CancellationToken, Task<string?>> missing, string what, TimeSpan? bound,
        CancellationToken cancellationToken)
    {
        try
        {
            // WaitAsync keeps a condition that ignores its token from blocking the test forever.
            await Poll.UntilAsync(token => missing(token).WaitAsync(token), bound ?? DefaultBound, what, cancellationToken);
        }
        catch (TimeoutException e)
        {
            Assert.Fail(e.Message);
        }
    }
}
