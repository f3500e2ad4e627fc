using Aspire.Hosting.ApplicationModel;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Hosting.Commands;

/// <summary>Contains the parts of a planned switchover that are the same for Sentinel deployments and clusters.</summary>
internal static class SwitchoverCommand
{
    /// <summary>Runs a switchover, and waits until the dashboard shows the new primary.</summary>
    public static async Task<ExecuteCommandResult> RunAsync(
        RedisDeploymentResource deployment,
        ExecuteCommandContext context,
        Func<PlannedSwitchover, CancellationToken, Task<PlannedSwitchoverResult>> switchOverAsync)
    {
        var connectionString = await deployment.ConnectionStringExpression.GetValueAsync(context.CancellationToken);
        var options = RedisConnectionString.Parse(connectionString!);
        EndpointMap.Parse(deployment.EndpointMap ?? "").ApplyTo(options);
        var switchover = new PlannedSwitchover(options, context.Get<ILogger<PlannedSwitchover>>());
        var result = await switchOverAsync(switchover, context.CancellationToken);
        var primary = deployment.GetResourceName(deployment.Layout.NodeAt(result.To)!);
        await context.WaitUntilAsync(deployment, snapshot => snapshot.Properties.Any(NamesPrimary));
        return CommandResults.Success($"{primary} is now the primary. Writes were paused for {result.Paused.TotalMilliseconds:0} ms.");

        // In a cluster, the slots follow the name after a comma.
        bool NamesPrimary(ResourcePropertySnapshot property) => property.Value is string text && text.Split(',')[0] == primary;
    }
}
