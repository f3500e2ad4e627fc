namespace MovedApp;

internal sealed record Caller(string Tenant, string? User)
{
    private static readonly AsyncLocal<Caller?> s_current = new();

    public static Caller? Current
    {
        get => s_current.Value;
        set => s_current.Value = value;
    }

    public static Caller Required => Current ?? throw new InvalidOperationException("This code needs a tenant.");
}
