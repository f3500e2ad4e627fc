namespace AspireRedis.Harness;

/// <summary>Builds keys that are long enough for anonymous callers.</summary>
public static class IdempotencyKey
{
    public static string Of(object name) => $"5f0c9b1e-7a42-4d83-96be-c1d2e3f4a5b6-{name}";
}
