namespace AspireRedis.Coordination.Common;

/// <summary>Repeats background work.</summary>
/// <remarks>
/// All background work has the same contract. It is a method that takes a stopping token, and its task completes when the work has
/// stopped. It reports a failure and continues. An exception after the token was cancelled is no failure. Loops that a message wakes up,
/// or that must also report failures during the shutdown, are written by hand.
/// </remarks>
internal static class Loop
{
    /// <summary>Runs short work at regular intervals.</summary>
    /// <param name="interval">The interval between runs.</param>
    /// <param name="clock">The clock that measures the interval.</param>
    /// <param name="workAsync">The work.</param>
    /// <param name="onFailure">Called with each exception that the work throws.</param>
    /// <param name="until">The token that ends the loop.</param>
    /// <param name="startNow">true to run the work immediately; false to wait for the first interval.</param>
    public static async Task EveryAsync(TimeSpan interval, TimeProvider clock, Func<Task> workAsync, Action<Exception> onFailure,
        CancellationToken until, bool startNow = false)
    {
        using var timer = new PeriodicTimer(interval, clock);
        try
        {
            while (startNow || await timer.WaitForNextTickAsync(until).ConfigureAwait(false))
            {
                startNow = false;
                try
                {
                    await workAsync().ConfigureAwait(false);
                }
                catch (Exception e) when (!until.IsCancellationRequested)
                {
                    onFailure(e);
                }
            }
        }
        catch (Exception) when (until.IsCancellationRequested)
        {
            // The loop was cancelled.
        }
    }

    /// <summary>Runs long work, such as a subscription, and starts it again whenever it ends.</summary>
    /// <param name="pause">
    /// The pause after a failure. It is also the minimum time between two starts, so work that returns at once cannot keep a core busy.
    /// </param>
    /// <param name="clock">The clock that measures the pause.</param>
    /// <param name="workAsync">The work.</param>
    /// <param name="onFailure">Called with each exception that the work throws.</param>
    /// <param name="until">The token that ends the loop.</param>
    public static async Task KeepRunningAsync(
        TimeSpan pause, TimeProvider clock, Func<Task> workAsync, Action<Exception> onFailure, CancellationToken until)
    {
        while (!until.IsCancellationRequested)
        {
            var startedAt = clock.GetTimestamp();
            var wait = pause;
            try
            {
                await workAsync().ConfigureAwait(false);
                wait -= clock.GetElapsedTime(startedAt);
            }
            catch (Exception e)
            {
                if (!until.IsCancellationRequested)
                {
                    onFailure(e);
                }
            }

            if (wait > TimeSpan.Zero)
            {
                await Task.Delay(wait, clock, until).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
        }
    }
}
