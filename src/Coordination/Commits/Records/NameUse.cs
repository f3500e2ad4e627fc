namespace AspireRedis.Coordination;

/// <summary>The ways to use a name. Each has its own list of owners.</summary>
internal enum NameKind
{
    Record,
    Event,
    KeyedTimer,
}

/// <summary>A service, and the class that it stores under a name.</summary>
/// <param name="Service">The <see cref="ServiceName"/>.</param>
/// <param name="Class">The <see cref="ClassName"/>.</param>
internal sealed record NameOwner(string Service, string Class)
{
    public bool HasServiceOrClassOf(NameOwner other) => Service == other.Service || Class == other.Class;
}

/// <summary>A commit's use of a name, which <see cref="NameOwners"/> must grant.</summary>
/// <param name="Kind">The way in which the commit uses the name.</param>
/// <param name="Name">The name of the record type or the event.</param>
/// <param name="Layout">The partitions of the records or of the stream.</param>
/// <param name="Owner">The service that has made the change, and its class.</param>
internal sealed record NameUse(NameKind Kind, string Name, PartitionLayout Layout, NameOwner Owner)
{
    /// <summary>Gets the key of the list of owners, which is in the first partition.</summary>
    /// <remarks>Each Redis user that may write the records or publish the event may write this key and its copies.</remarks>
    public string ListKey => Kind switch
    {
        NameKind.Record => ListKeyOfRecords(Layout),
        NameKind.Event => KeyBesideStream("publishers"),
        _ => KeyBesideStream("timers"),
    };

    public static string ListKeyOfRecords(PartitionLayout layout) => $"{layout.Name}:catalog:{layout.Tags[0]}:owners";

    /// <summary>Returns the key of a list's copy in a partition. For the first partition, that is the list's own key.</summary>
    public static string KeyOfCopy(string listKey, PartitionLayout layout, string partition)
        => listKey.Replace(layout.Tags[0], partition, StringComparison.Ordinal);

    public string DescribeRefusal(NameOwner other)
    {
        var action = Kind switch
        {
            NameKind.Record => "writes the records",
            NameKind.Event => "publishes the event",
            _ => "schedules the keyed timers",
        };
        return $"The service {other.Service} {action} '{Name}' with the class [{other.Class}], "
            + $"but {Owner.Service} uses that name for [{Owner.Class}]. Do both services mean the same data? "
            + $"Then add redis.Shares(\"{Name}\") to {Owner.Service}. "
            + "Only if the data is unrelated, give the class another [RedisName], because each name has its own data.";
    }

    // No group has this key, because the name of a group is escaped.
    private string KeyBesideStream(string list)
    {
        var stream = new EventStream(Layout.Name, Layout.Partitions, Layout.UsesNameAsKey);
        return $"{StreamKeys.StateOf(stream.Parts[0].Key, list)}:{StreamKeys.Escape(Name)}";
    }
}
