using System.Text;

namespace AspireRedis.Coordination.Common;

/// <summary>The limits of the values that an application hands over. docs/reference/errors.md lists them.</summary>
/// <remarks>Never check data that the library reads or only moves, because an earlier release may have stored more.</remarks>
internal static class InputLimits
{
    // Redis runs no other command during a commit.
    public const int MaxCommitBytes = 8 * 1024 * 1024;
    public const int MaxChanges = 10_000;
    public const int MaxReads = 50_000;

    // A transaction keeps all that it has read in memory until it ends.
    public const int MaxReadBytes = 64 * 1024 * 1024;

    // This limits records, events, signals and channel messages. An appended event is stored twice, and must still fit into a commit.
    public const int MaxValueBytes = 3 * 1024 * 1024;

    public const int MaxResponseBytes = 1024 * 1024;
    public const int MaxHeaderBytes = 64 * 1024;

    // This limits event ids, timer keys and indexed values. It leaves room for a long URL.
    public const int MaxKeyBytes = 4096;

    public const int MaxLockNameBytes = 1024;

    // This limits the names that code declares. The id of a migration's job contains the name of its record.
    public const int MaxNameBytes = 480;

    public const int MaxIdBytes = 512;
    public const int MaxFairnessKeyLength = 256;
    public const int MaxIdempotencyKeyLength = 255;
    public const int MaxJobNameLength = 100;
    public const int MaxPolicyNameLength = 64;

    /// <summary>Checks the size of a value's JSON.</summary>
    /// <param name="bytes">The size.</param>
    /// <param name="kind">The kind of the value, such as <c>event</c>.</param>
    /// <param name="name">The name of its type, or its key.</param>
    /// <exception cref="ArgumentException">The value is too large.</exception>
    public static void CheckValue(long bytes, string kind, string name)
    {
        if (bytes > MaxValueBytes)
        {
            throw CreateException($"The {kind} '{name}'", bytes, MaxValueBytes, "Divide it, or store its large parts elsewhere.");
        }
    }

    /// <summary>Checks an event id, a timer key or an indexed value.</summary>
    /// <exception cref="ArgumentException">The key is too long.</exception>
    public static void CheckKey(string? key, string subject) => CheckText(key, subject, MaxKeyBytes, "Use a hash of it.");

    /// <exception cref="ArgumentException">The name is too long.</exception>
    public static void CheckName(string? name, string subject) => CheckText(name, subject, MaxNameBytes, "Choose a shorter one.");

    /// <exception cref="ArgumentException">The names and values are too large together.</exception>
    public static void CheckHeaders(IReadOnlyDictionary<string, string> headers)
    {
        var bytes = BytesOf(headers);
        if (bytes > MaxHeaderBytes)
        {
            throw CreateException("The set of headers", bytes, MaxHeaderBytes, "Move large values into the event.");
        }
    }

    /// <exception cref="InvalidOperationException">The transaction is too large.</exception>
    public static void CheckTransaction(int changes, long bytes, int reads)
    {
        if (changes > MaxChanges)
        {
            throw CreateTransactionException($"make at most {MaxChanges} changes");
        }

        if (bytes > MaxCommitBytes)
        {
            throw CreateTransactionException($"commit at most {MaxCommitBytes} bytes");
        }

        if (reads > MaxReads)
        {
            throw CreateTransactionException($"read at most {MaxReads} records");
        }
    }

    public static InvalidOperationException CreateReadBytesException() => CreateTransactionException($"read at most {MaxReadBytes} bytes");

    public static long BytesOf(string? text) => Encoding.UTF8.GetByteCount(text.AsSpan());

    public static long BytesOf(IReadOnlyDictionary<string, string>? headers)
        => headers?.Sum(header => BytesOf(header.Key) + BytesOf(header.Value)) ?? 0;

    private static void CheckText(string? text, string subject, int maxBytes, string remedy)
    {
        var bytes = BytesOf(text);
        if (bytes > maxBytes)
        {
            throw CreateException(subject, bytes, maxBytes, remedy);
        }
    }

    private static ArgumentException CreateException(string subject, long bytes, int maxBytes, string remedy)
        => Misuse.Flag(new ArgumentException($"{subject} has {bytes} bytes, but can have at most {maxBytes}. {remedy}"));

    private static InvalidOperationException CreateTransactionException(string limit)
        => Misuse.Create($"A transaction can {limit}. Divide the work into several.");
}
