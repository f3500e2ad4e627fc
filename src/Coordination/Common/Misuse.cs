namespace AspireRedis.Coordination.Common;

/// <summary>Marks the exceptions that report a programming error or one of the library's limits. A retry cannot help.</summary>
/// <remarks>Callers still get the standard types of exception. A process reads the mark, and gets stuck instead of undone.</remarks>
internal static class Misuse
{
    // The first digit marks an error code that the application has defined.
    private const int Code = unchecked((int)0xA0520001);

    public static InvalidOperationException Create(string message, Exception? cause = null)
        => Mark(new InvalidOperationException(message, cause));

    public static TException Mark<TException>(TException exception)
        where TException : Exception
    {
        exception.HResult = Code;
        return exception;
    }

    public static bool IsCauseOf(Exception? failure)
    {
        if (failure is null)
        {
            return false;
        }

        return failure is PartitionException || failure.HResult == Code || IsCauseOf(failure.InnerException);
    }
}
