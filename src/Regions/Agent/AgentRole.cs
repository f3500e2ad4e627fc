using AspireRedis.Coordination.Connection;

namespace AspireRedis.Regions;

/// <summary>The base of an agent's two roles. It has the only state that survives a change of roles.</summary>
/// <param name="agent">The agent.</param>
/// <param name="previous">The agent's previous role; null if it has just begun to manage the region.</param>
internal abstract class AgentRole(AgentContext agent, AgentRole? previous)
{
    // The server whose settings the agent has restored after an interrupted switch.
    private NodeLink? _restoredServer = previous?._restoredServer;

    /// <summary>Gets a problem that an operator must solve; null if there is none.</summary>
    public string? Attention { get; protected set; } = previous?.Attention;

    protected AgentContext Agent { get; } = agent;

    /// <summary>Gets or sets the time at which the active region's primary last responded.</summary>
    protected long PrimarySeenAt { get; set; } = previous?.PrimarySeenAt ?? agent.StartedAt;

    protected TimeSpan TimeWithoutPrimary => Agent.Clock.GetElapsedTime(PrimarySeenAt);

    /// <summary>Cleans up after an interrupted switch, once for each server.</summary>
    protected async Task RestoreSettingsAsync(NodeLink server, CancellationToken cancellationToken)
    {
        if (server != _restoredServer
            && await RegionSwitch.TryRestoreSettingsAsync(server, cancellationToken).ConfigureAwait(false))
        {
            _restoredServer = server;
        }
    }

    /// <summary>Makes the next call of <see cref="RestoreSettingsAsync"/> clean up again.</summary>
    protected void ForgetRestoredSettings() => _restoredServer = null;
}
