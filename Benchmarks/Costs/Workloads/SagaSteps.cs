using AspireRedis.Coordination;

namespace AspireRedis.Costs;

/// <summary>Starts a saga, whose only step changes its state.</summary>
internal sealed class SagaSteps(IRedisStore store, UnfinishedWork unfinished) : Workload("s")
{
    protected override Task RunAsync(string id)
    {
        unfinished.Begin();
        return store.WriteAsync(tx => tx.Start($"{Guid.NewGuid():N}", new Payout(id, IsSent: false)));
    }

    protected override Task<long> CountEffectsAsync() => Task.FromResult(PayoutStep.Runs);
}

[RedisName("payout")]
internal sealed record Payout(string AccountId, bool IsSent);

internal sealed class PayoutStep(UnfinishedWork unfinished) : IStep<Payout>
{
    private static long s_runs;

    public static long Runs => s_runs;

    public Task<Next<Payout>> RunAsync(Payout state, StepContext context, CancellationToken cancellationToken)
    {
        Interlocked.Increment(ref s_runs);
        unfinished.End();
        return Task.FromResult(Next.Continue(state with { IsSent = true }));
    }
}
