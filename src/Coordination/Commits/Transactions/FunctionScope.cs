namespace AspireRedis.Coordination;

/// <summary>Tracks whether code was called from a transaction's function. Safe for concurrent use.</summary>
internal sealed class FunctionScope
{
    private static readonly AsyncLocal<FunctionScope?> s_current = new();

    private volatile bool _isClosed;

    /// <summary>Gets a value indicating whether the calling code is inside a transaction's function.</summary>
    public static bool IsInside => s_current.Value is { IsClosed: false };

    public bool IsClosed => _isClosed;

    /// <summary>Puts the calling code, and the tasks that it starts, into this scope.</summary>
    public void Enter() => s_current.Value = this;

    /// <summary>Ends the scope. Tasks that are still running then count as outside the function.</summary>
    public void Close() => _isClosed = true;
}
