namespace AspireRedis.Coordination;

/// <summary>A field of a Redis hash.</summary>
internal sealed record HashField(string Key, string Name);
