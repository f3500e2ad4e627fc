using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using AspireRedis.Coordination;
using AspireRedis.Hosting.Resources;
using AspireRedis.Regions;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Hosting.Commands;

/// <summary>Contains the parts that all dashboard commands share.</summary>
internal static class DashboardCommand
{
    /// <summary>Adds a command. If it throws an expected exception, the dashboard shows the message as a failure.</summary>
    /// <param name="builder">The resource that gets the command.</param>
    /// <param name="name">The name for the command line.</param>
    /// <param name="displayName">The name on the dashboard.</param>
    /// <param name="runAsync">Runs the command.</param>
    /// <param name="isEnabled">Returns true if the resource is in a state that allows the command.</param>
    /// <param name="options">The other options.</param>
    public static void AddCommand<T>(
        this IResourceBuilder<T> builder,
        string name,
        string displayName,
        Func<T, ExecuteCommandContext, Task<ExecuteCommandResult>> runAsync,
        Func<CustomResourceSnapshot, bool> isEnabled,
        CommandOptions options)
        where T : IResource
    {
        options.UpdateState = context
            => isEnabled(context.ResourceSnapshot) ? ResourceCommandState.Enabled : ResourceCommandState.Disabled;
        builder.WithCommand(name, displayName, ExecuteAsync, options);

        async Task<ExecuteCommandResult> ExecuteAsync(ExecuteCommandContext context)
        {
            try
            {
                return await runAsync(builder.Resource, context);
            }
            catch (Exception e)
                when (e is InvalidOperationException or SwitchoverException or RegionException || e.IsRedisError())
            {
                return CommandResults.Failure(e);
            }
        }
    }

    public static T Get<T>(this ExecuteCommandContext context)
        where T : notnull
        => context.Services.GetRequiredService<T>();

    /// <summary>Publishes a change now. Otherwise, the dashboard would enable the dependent commands up to a second later.</summary>
    public static Task PublishAsync(
        this ExecuteCommandContext context,
        IResource resource,
        ResourcePropertySnapshot property)
        => context.Get<ResourceNotificationService>().PublishUpdateAsync(resource, snapshot => snapshot.With(property));

    /// <summary>Waits until the dashboard shows the effect of a command.</summary>
    /// <exception cref="TimeoutException">The dashboard did not show the effect within 60 seconds.</exception>
    public static Task WaitUntilAsync(
        this ExecuteCommandContext context,
        IResource resource,
        Func<CustomResourceSnapshot, bool> condition)
        => context.Get<ResourceNotificationService>()
            .WaitForResourceAsync(resource.Name, e => condition(e.Snapshot), context.CancellationToken)
            .WaitAsync(TimeSpan.FromSeconds(60), context.CancellationToken);
}
