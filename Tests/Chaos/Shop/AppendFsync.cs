namespace AspireRedis.Chaos.Shop;

/// <summary>The supported values of the Redis setting <c>appendfsync</c>.</summary>
internal enum AppendFsync
{
    Always,
    No,
}
