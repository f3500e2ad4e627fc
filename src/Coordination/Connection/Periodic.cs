namespace AspireRedis.Coordination;

/// <summary>Runs work at regular intervals.</summary>
internal static class Periodic
{
    /// <summary>Runs the work repeatedly until <paramref name="until"/> is cancelled. An exception does not end the loop.</summary>
    /// <param name="interval">The interval between runs.</param>
    /// <param name="clock">The clock that measures the interval.</param>
    /// <param name="workAsync">The work.</param>
    /// <param name="onFailure">Called with each exception that the work throws.</param>
    /// <param name="until">The token that ends the loop.</param>
    /// <param name="startNow">true to run the work immediately; false to wait for the first interval.</param>
    public static async Task RunAsync(TimeSpan interval, TimeProvider clock, Func<Task> workAsync, Action<Exception> onFailure,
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
}
