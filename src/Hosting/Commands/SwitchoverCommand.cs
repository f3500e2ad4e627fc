using Aspire.Hosting.ApplicationModel;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Hosting.Commands;

/// <summary>Contains the parts of a planned switchover that are the same for Sentinel deployments and clusters.</summary>
internal static class SwitchoverCommand
{
    /// <summary>Returns the options for a connection from this machine to the deployment.</summary>
    public static async Task<ConfigurationOptions> GetOptionsAsync(
        RedisDeploymentResource deployment,
        CancellationToken cancellationToken)
    {
        var connectionString = await deployment.ConnectionStringExpression.GetValueAsync(cancellationToken);
        var options = RedisConnectionString.Parse(connectionString!);
        if (deployment.EndpointMap is { } map)
        {
            EndpointMap.Parse(map).ApplyTo(options);
        }

        return options;
    }

    /// <summary>Waits until the dashboard shows the new primary, and returns the message for the user.</summary>
    /// <param name="deployment">The deployment.</param>
    /// <param name="result">The result of the switchover.</param>
    /// <param name="showsPrimary">Returns true if the deployment's snapshot shows the resource with the given name as a primary.</param>
    /// <param name="context">The context of the command.</param>
    /// <exception cref="TimeoutException">The dashboard did not show the new primary within 60 seconds.</exception>
    public static async Task<ExecuteCommandResult> ReportAsync(
        RedisDeploymentResource deployment,
        PlannedSwitchoverResult result,
        Func<CustomResourceSnapshot, string, bool> showsPrimary,
        ExecuteCommandContext context)
    {
        var node = deployment.Layout.Nodes.First(n => n.Address.ToString() == EndPointCollection.ToString(result.To));
        var primary = deployment.GetResourceName(node);
        await context.WaitUntilAsync(deployment, snapshot => showsPrimary(snapshot, primary));
        return CommandResults.Success(
            $"{primary} is now the primary. Writes were paused for {result.Paused.TotalMilliseconds:0} ms.");
    }
}
