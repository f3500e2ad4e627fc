namespace AspireRedis.Coordination;

/// <summary>The consumer groups of a backend, with the calls that only the library uses.</summary>
internal interface IBackendGroups : IConsumerGroups
{
    /// <summary>Returns the generation that a group has, or will get. Each deletion and each restart of the group raises it.</summary>
    Task<long> ReadGenerationAsync(string stream, string group, CancellationToken cancellationToken);
}
