using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Queue;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

internal static class StepPipeline
{
    /// <summary>Runs work that ends with a commit. The call succeeds if and only if the work does.</summary>
    public static async Task RunToCommitAsync(
        this WorkPipeline pipeline,
        IServiceProvider scope,
        WorkContext context,
        Func<Task> workAsync,
        ILogger logger)
    {
        Task? work = null;
        try
        {
            await pipeline.RunAsync(scope, context, StartAsync).ConfigureAwait(false);
        }
        catch (Exception e) when (work is { IsCompletedSuccessfully: true })
        {
            logger.LogWarning(e, "Middleware failed after a commit of saga {Saga} {SagaId}, which counts.", context.Name, context.Id);
        }

        if (work is null)
        {
            throw Misuse.Create("Middleware has returned without calling next. In a saga, it must call next or throw.");
        }

        await work.ConfigureAwait(false);

        Task StartAsync()
        {
            work = workAsync();
            return work;
        }
    }
}
