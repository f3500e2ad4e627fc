namespace AspireRedis.Coordination;

/// <summary>Creates an extension together with its store, so that an invalid declaration makes startup fail.</summary>
internal delegate IStoreExtension StoreExtensionFactory(RedisStore store);

/// <summary>A part of a store that another of our packages adds. Its extension methods find it through the transaction.</summary>
internal interface IStoreExtension
{
    ExtensionReport Report { get; }
}

/// <summary>Describes an extension to programs that lack its classes, such as the page for operators.</summary>
internal sealed record ExtensionReport(string Name, Partitions? Partitions, IReadOnlyList<string> Steps);
