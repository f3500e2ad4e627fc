using System.Security.Cryptography;
using System.Text.Json.Serialization;

namespace AspireRedis.Coordination;

/// <summary>The build to which the rows of a partition belong.</summary>
/// <param name="Id">A random text. Each commit and each read of rows checks it.</param>
/// <param name="Phase">The phase.</param>
/// <param name="Checksum">The text that identifies the rows of a build without an <see cref="Identity"/>. It depends on names of classes.</param>
/// <param name="Generations">
/// The sum of the generations of the consumer groups. It rises when somebody deletes or restarts a group, which may then miss changes.
/// </param>
internal sealed record BuildState(string Id, BuildPhase Phase, string Checksum, long Generations = 0)
{
    /// <summary>Gets the hash of the <see cref="ProjectionIdentity"/>; null until a build of version 0.2 has been adopted.</summary>
    public string? Identity { get; init; }

    [JsonIgnore]
    public bool AcceptsChanges => Phase >= BuildPhase.Scanning;

    public static BuildState New(BuildPhase phase, string checksum) => new(RandomNumberGenerator.GetHexString(16), phase, checksum);

    // The identity does not count, because the partitions of one build are adopted one after another.
    public bool Equals(BuildState? other) => other is not null && Id == other.Id && Phase == other.Phase;

    public override int GetHashCode() => HashCode.Combine(Id, Phase);
}

/// <summary>Specifies how far a build has come. It never returns to an earlier phase.</summary>
internal enum BuildPhase
{
    /// <summary>The version is being deleted, and no further phase follows.</summary>
    Removing,

    /// <summary>The rows of the earlier build are being deleted.</summary>
    Clearing,

    /// <summary>The rows are being computed, and nobody may read them.</summary>
    Scanning,

    /// <summary>The rows have had all histories, and follow their changes.</summary>
    Ready,
}

/// <summary>Ends the work for a build that has been replaced or removed.</summary>
internal sealed class BuildChangedException() : Exception("Another instance has replaced or removed the build of the projection.");
