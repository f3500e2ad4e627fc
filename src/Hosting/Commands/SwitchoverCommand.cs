using System.Globalization;
using Aspire.Hosting.ApplicationModel;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Connection;
using AspireRedis.Hosting.Resources;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Hosting.Commands;

/// <summary>Contains the parts of a planned switchover that are the same for Sentinel deployments and clusters.</summary>
internal static class SwitchoverCommand
{
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(60);

    /// <summary>Returns the options for a connection from this machine to the deployment.</summary>
    public static async Task<ConfigurationOptions> OptionsAsync(RedisDeploymentResource deployment, CancellationToken cancellationToken)
    {
        var options = RedisConnectionString.Parse((await deployment.ConnectionStringExpression.GetValueAsync(cancellationToken))!);
        if (deployment.Runtime.HasOwnAddresses)
        {
            EndpointMap.Parse((await new EndpointMapReference(deployment).GetValueAsync(cancellationToken))!).ApplyTo(options);
        }
        return options;
    }

    public static ILogger<T> LoggerOf<T>(ExecuteCommandContext context)
        => context.Services.GetRequiredService<ILoggerFactory>().CreateLogger<T>();

    /// <summary>Waits until the dashboard shows the new primary, and returns the message for the user.</summary>
    /// <param name="deployment">The deployment.</param>
    /// <param name="result">The result of the switchover.</param>
    /// <param name="shows">Returns true if the deployment's snapshot shows the resource with the given name as a primary.</param>
    /// <param name="context">The context of the command.</param>
    /// <exception cref="TimeoutException">The dashboard did not show the new primary within 60 seconds.</exception>
    public static async Task<ExecuteCommandResult> SucceededAsync(RedisDeploymentResource deployment, PlannedSwitchoverResult result,
        Func<CustomResourceSnapshot, string, bool> shows, ExecuteCommandContext context)
    {
        var primary = deployment.ResourceOf(
            deployment.Layout.Nodes.First(n => n.Address.ToString() == EndPointCollection.ToString(result.To))).Name;
        await context.Services.GetRequiredService<ResourceNotificationService>()
            .WaitForResourceAsync(deployment.Name, e => shows(e.Snapshot, primary), context.CancellationToken)
            .WaitAsync(s_bound, context.CancellationToken);
        return CommandResults.Success(string.Create(
            CultureInfo.InvariantCulture, $"{primary} is now the primary. Writes were paused for {result.Paused.TotalMilliseconds:0} ms."));
    }
}
