namespace AspireRedis.Coordination.Tests.Support;

/// <summary>Contains the helpers that the <c>RedlockRestartTests</c> of several tiers share.</summary>
public abstract class RedlockRestartTestBase
{
    private protected static readonly LeaseOptions s_once = new() { WaitTimeout = TimeSpan.Zero };

    private protected static void StayOut(RedlockOptions options, TimeSpan maxTtl)
    {
        options.RestartedNodes = RestartedNodes.StayOut;
        options.MaxTtl = maxTtl;
    }
}
