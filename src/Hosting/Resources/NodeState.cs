using Aspire.Hosting.ApplicationModel;

namespace AspireRedis.Hosting.Resources;

/// <summary>The current state of a node, including the faults that dashboard commands have caused.</summary>
internal sealed class NodeState(string instanceProperty) : IResourceAnnotation
{
    public CustomResourceSnapshot? Snapshot { get; set; }

    /// <summary>Gets or sets the instance that the command "Freeze" has paused. A restart creates another instance.</summary>
    public string? FrozenInstance { get; set; }

    /// <summary>Gets or sets the replication password that the command "Cut off" has replaced; null if there is none.</summary>
    public string? PasswordBeforeCutOff { get; set; }

    /// <summary>Gets the node's process ID or container ID; null if the node is not running.</summary>
    public string? Instance
    {
        get
        {
            if (Snapshot is not { } snapshot || !snapshot.IsRunning())
            {
                return null;
            }

            var instance = snapshot.Find(instanceProperty)?.ToString();
            return string.IsNullOrEmpty(instance) ? null : instance;
        }
    }

    public bool IsFrozen => FrozenInstance is not null && FrozenInstance == Instance;
}
