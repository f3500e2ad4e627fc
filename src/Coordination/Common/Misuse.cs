namespace AspireRedis.Coordination.Common;

/// <summary>Flags the exceptions that report a programming error or one of the library's limits. A retry cannot help.</summary>
/// <remarks>Callers still get the standard types of exception. The flag lets a caller tell these from failures of the work.</remarks>
internal static class Misuse
{
    // The first digit marks an error code that the application has defined.
    private const int Code = unchecked((int)0xA0520001);

    public static InvalidOperationException Create(string message, Exception? cause = null)
        => Flag(new InvalidOperationException(message, cause));

    public static TException Flag<TException>(TException exception)
        where TException : Exception
    {
        exception.HResult = Code;
        return exception;
    }

    public static bool IsCauseOf(Exception? failure) => FindIn(failure) is not null;

    /// <summary>Returns the flagged exception that has caused a failure; null if there is none.</summary>
    public static Exception? FindIn(Exception? failure)
    {
        if (failure is null || failure.HResult == Code)
        {
            return failure;
        }

        return FindIn(failure.InnerException);
    }
}
