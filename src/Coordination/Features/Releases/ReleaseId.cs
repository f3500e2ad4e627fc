namespace AspireRedis.Coordination;

/// <summary>Identifies a release. One build is several releases if flags, settings or commands change what it declares.</summary>
/// <param name="Build">The <see cref="ReleaseDeclaration.Build"/>.</param>
/// <param name="Declarations">A checksum of the declarations that the release check compares.</param>
/// <param name="Records">The names of the record types that the release declares.</param>
internal sealed record ReleaseId(string Build, string Declarations, IReadOnlySet<string> Records);
