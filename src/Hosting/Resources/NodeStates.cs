using System.Collections.Concurrent;
using System.Globalization;
using Aspire.Hosting.ApplicationModel;

namespace AspireRedis.Hosting.Resources;

/// <summary>Stores the current state of a deployment's nodes. Safe for concurrent use.</summary>
/// <param name="instanceProperty">The name of the resource property that contains the process ID or container ID.</param>
internal sealed class NodeStates(string instanceProperty)
{
    private readonly ConcurrentDictionary<string, CustomResourceSnapshot> _snapshots = [];
    private readonly ConcurrentDictionary<string, string> _frozen = [];
    private readonly ConcurrentDictionary<string, string> _cutOff = [];

    public CustomResourceSnapshot? SnapshotOf(IRedisNodeResource node) => _snapshots.GetValueOrDefault(node.Name);

    public void Update(IRedisNodeResource node, CustomResourceSnapshot snapshot) => _snapshots[node.Name] = snapshot;

    /// <summary>Returns a node's process ID or container ID; null if the node is not running.</summary>
    public string? InstanceOf(IRedisNodeResource node)
    {
        if (SnapshotOf(node) is not { } snapshot || !snapshot.IsRunning())
        {
            return null;
        }

        var instance = Convert.ToString(snapshot.Find(instanceProperty), CultureInfo.InvariantCulture);
        return string.IsNullOrEmpty(instance) ? null : instance;
    }

    public bool IsFrozen(IRedisNodeResource node)
        => InstanceOf(node) is { } instance && _frozen.GetValueOrDefault(node.Name) == instance;

    public void SetFrozen(IRedisNodeResource node, string instance) => _frozen[node.Name] = instance;

    public void ClearFrozen(IRedisNodeResource node) => _frozen.TryRemove(node.Name, out _);

    public bool IsCutOff(IRedisNodeResource node) => _cutOff.ContainsKey(node.Name);

    /// <summary>Marks a replica as cut off, and stores the password that it used for its primary.</summary>
    public void SetCutOff(IRedisNodeResource node, string password) => _cutOff.TryAdd(node.Name, password);

    /// <summary>Returns the password that a replica used before it was cut off; empty if there was none.</summary>
    public string PasswordOf(IRedisNodeResource node) => _cutOff.GetValueOrDefault(node.Name, "");

    public void ClearCutOff(IRedisNodeResource node) => _cutOff.TryRemove(node.Name, out _);
}
