namespace AspireRedis.Coordination;

/// <summary>The policy for the records in which jobs keep their state.</summary>
internal sealed class JobRecordPolicy : RecordPolicy
{
    public static JobRecordPolicy Instance { get; } = new();

    // With a stored catalog, one service could block the jobs of all others.
    public override bool HasCatalog => false;

    public override string NameInKeys(Type type, string name, int version) => name;
}
