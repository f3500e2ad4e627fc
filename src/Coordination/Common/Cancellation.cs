namespace AspireRedis.Coordination.Common;

/// <summary>Cancels the tokens that the library passes to the application.</summary>
internal static class Cancellation
{
    /// <summary>Cancels the target when the token is cancelled. Unlike a linked source, this ignores callbacks that throw.</summary>
    public static CancellationTokenRegistration ForwardTo(this CancellationToken token, CancellationTokenSource target)
    {
        return token.UnsafeRegister(Cancel, state: null);

        void Cancel(object? state)
        {
            try
            {
                target.Cancel();
            }
            catch (AggregateException)
            {
                // The other callbacks have still run. A timer calls this, so an unhandled exception would crash the instance.
            }
        }
    }
}
