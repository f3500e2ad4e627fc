namespace AspireRedis.Tool.Doctor.Reading;

/// <summary>The machine that a server runs on.</summary>
/// <param name="HasHugePages">Whether the server uses transparent huge pages.</param>
/// <param name="Overcommit">The value of <c>vm.overcommit_memory</c>.</param>
/// <param name="FreeDisk">The free bytes on the disk with the server's data; null if unknown.</param>
internal sealed record Machine(bool HasHugePages, int Overcommit, long? FreeDisk);
