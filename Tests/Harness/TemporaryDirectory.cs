namespace AspireRedis.Harness;

/// <summary>Creates a new directory and deletes it with its contents on disposal.</summary>
public sealed class TemporaryDirectory : IDisposable
{
    public string Path { get; } = Directory.CreateTempSubdirectory("aspire-redis-").FullName;

    public void Dispose() => Directory.Delete(Path, recursive: true);
}
