namespace AspireRedis.Coordination.Tests.Support;

public sealed record Named(string Name);

public sealed record NamedParts(string First, string Last);

public sealed record NamedList(IReadOnlyList<string> Parts);
