namespace AspireRedis.Coordination;

/// <summary>The part of an <see cref="IConsumerGroups"/> that only the library uses.</summary>
internal interface IGroupGenerations
{
    /// <summary>Returns the generation that a group has, or will get. Each deletion and each restart of the group raises it.</summary>
    Task<long> ReadGenerationAsync(string stream, string group, CancellationToken cancellationToken);
}
