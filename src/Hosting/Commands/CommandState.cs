using Aspire.Hosting.ApplicationModel;
using AspireRedis.Coordination;
using AspireRedis.Hosting.Resources;
using AspireRedis.Regions;

namespace AspireRedis.Hosting.Commands;

/// <summary>Determines whether a dashboard command is enabled, and whether it has failed.</summary>
internal static class CommandState
{
    /// <summary>Turns the expected exceptions of a command into a failure that the dashboard shows.</summary>
    public static async Task<ExecuteCommandResult> ResultAsync(Task<ExecuteCommandResult> command)
    {
        try
        {
            return await command;
        }
        catch (Exception e) when (e is InvalidOperationException or SwitchoverException or RegionException || e.IsRedisError())
        {
            return CommandResults.Failure(e);
        }
    }

    public static ResourceCommandState When(bool condition) => condition ? ResourceCommandState.Enabled : ResourceCommandState.Disabled;

    public static bool IsRunning(UpdateCommandStateContext context) => NodeStates.IsThere(context.ResourceSnapshot);

    public static bool Is(UpdateCommandStateContext context, string flag)
        => context.ResourceSnapshot.Properties.Any(p => p.Name == flag && p.Value is true);

    public static bool Has(UpdateCommandStateContext context, string property, string value)
        => context.ResourceSnapshot.Properties.Any(p => p.Name == property && p.Value as string == value);
}
