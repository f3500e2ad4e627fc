namespace AspireRedis.Coordination;

/// <summary>Creates the part of a store that a feature adds, so that an invalid declaration makes startup fail.</summary>
internal delegate object StoreExtensionFactory(RedisStore store);

/// <summary>A part of a store that another of our packages adds. Its extension methods find it through the transaction.</summary>
internal interface IStoreExtension
{
    ExtensionReport Report { get; }
}

/// <summary>The part of a store that applies histories to projections.</summary>
internal interface IHistoryFollower
{
    /// <inheritdoc cref="IRedisStore.CatchUpAsync"/>
    Task CatchUpAsync(Type sourceType, string id, CancellationToken cancellationToken);
}

/// <summary>Describes an extension to programs that lack its classes, such as the page for operators.</summary>
internal sealed record ExtensionReport(string Name, Partitions? Partitions, IReadOnlyList<string> Steps);
