namespace AspireRedis.Coordination;

/// <summary>Describes which record types a running instance writes, and how it declares them.</summary>
/// <param name="Service">The name of the instance's service.</param>
/// <param name="Process">The machine and the process id.</param>
/// <param name="Changes">
/// The <see cref="RecordType.Changes"/> and the <see cref="RecordType.PropertyChecksum"/> of each type that the instance
/// writes, by name.
/// </param>
internal sealed record RecordWriter(string Service, string Process, Dictionary<string, string[]> Changes)
{
    public static string ThisProcess { get; } = $"{Environment.MachineName}-{Environment.ProcessId}";

    public bool Lacks(RecordType type, IEnumerable<string> changes) => changes.Except(Changes.GetValueOrDefault(type.Name, [])).Any();
}
