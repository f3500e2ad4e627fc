namespace AspireRedis.Coordination.Tests.Support;

[RedisName("named")]
public sealed record Named(string Name);

[RedisName("named-parts")]
public sealed record NamedParts(string First, string Last);

[RedisName("named-list")]
public sealed record NamedList(IReadOnlyList<string> Parts);
