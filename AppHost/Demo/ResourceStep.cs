using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace AspireRedis.AppHost;

/// <summary>Stops, starts or restarts a service, as one step of a command on the dashboard.</summary>
internal static class ResourceStep
{
    private static readonly TimeSpan s_startTimeout = TimeSpan.FromMinutes(2);

    /// <exception cref="InvalidOperationException">Aspire's command has failed, or the service has not come up after it.</exception>
    public static async Task RunAsync(IResource service, string command, IServiceProvider services, CancellationToken token)
    {
        var notifications = services.GetRequiredService<ResourceNotificationService>();
        var before = await notifications.WaitForResourceAsync(service.Name, _ => true, token);
        var result = await services.GetRequiredService<ResourceCommandService>().ExecuteCommandAsync(service, command, token);
        if (!result.Success)
        {
            token.ThrowIfCancellationRequested();
            throw new InvalidOperationException($"{service.Name} could not {command}: {result.Message}");
        }

        var wasAlreadyRunning = command == KnownResourceCommands.StartCommand && before.Snapshot.State?.Text == KnownResourceStates.Running;
        if (command == KnownResourceCommands.StopCommand || wasAlreadyRunning)
        {
            return;
        }

        // Aspire's command succeeds as soon as it has requested the start, even if the process then exits.
        if (!await ComesUpAsync(service, before.Snapshot, notifications, token))
        {
            throw new InvalidOperationException($"{service.Name} is not running after its {command}. See its log, and start it again.");
        }
    }

    private static async Task<bool> ComesUpAsync(
        IResource service, CustomResourceSnapshot before, ResourceNotificationService notifications, CancellationToken token)
    {
        try
        {
            var after = await notifications.WaitForResourceAsync(service.Name, change => HasOutcome(change.Snapshot), token)
                .WaitAsync(s_startTimeout, token);
            return after.Snapshot.State?.Text == KnownResourceStates.Running;
        }
        catch (TimeoutException)
        {
            return false;
        }

        bool HasOutcome(CustomResourceSnapshot snapshot)
        {
            var state = snapshot.State?.Text;
            var isNewProcess = snapshot.StartTimeStamp is not null && snapshot.StartTimeStamp != before.StartTimeStamp;
            var hasEnded = KnownResourceStates.TerminalStates.Contains(state);
            var isHealthy = snapshot.HealthStatus == HealthStatus.Healthy;
            return state == KnownResourceStates.FailedToStart || (isNewProcess && (hasEnded || isHealthy));
        }
    }
}
