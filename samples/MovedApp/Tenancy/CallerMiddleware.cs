using AspireRedis.Coordination;

namespace MovedApp;

#region middleware
internal sealed class CallerMiddleware : IWorkMiddleware
{
    public async Task InvokeAsync(WorkContext context, Func<Task> next)
    {
        if (context.Headers.TryGetValue("tenant", out var tenant))
        {
            Caller.Current = new Caller(tenant, context.Headers.GetValueOrDefault("user"));
        }
        else if (context.Kind != WorkKind.Job)
        {
            throw new PermanentFailureException($"{context.Type.Name} has no tenant.");
        }

        await next();
    }
}
#endregion
