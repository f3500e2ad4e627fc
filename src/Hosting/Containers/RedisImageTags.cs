namespace AspireRedis.Hosting.Containers;

/// <summary>The container image for the nodes.</summary>
internal static class RedisImageTags
{
    public const string Registry = "docker.io";
    public const string Image = "library/redis";
    public const string Tag = "8.8";
}
