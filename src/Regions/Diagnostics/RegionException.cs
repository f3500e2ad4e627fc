namespace AspireRedis.Regions;

/// <summary>The exception that is thrown when an operation on a region is rejected or fails. The message contains the reason.</summary>
internal sealed class RegionException : Exception
{
    /// <summary>Initializes a new instance of the <see cref="RegionException"/> class.</summary>
    /// <param name="message">The reason.</param>
    /// <param name="isChanged">The value of <see cref="IsChanged"/>.</param>
    /// <param name="innerException">The cause; null if the operation was rejected.</param>
    public RegionException(string message, bool isChanged = false, Exception? innerException = null)
        : base(message, innerException)
    {
        IsChanged = isChanged;
    }

    /// <summary>
    /// Gets a value indicating whether the operation had already changed a region when it failed. The agents then complete a switch or
    /// promotion, but not a restore.
    /// </summary>
    public bool IsChanged { get; }
}
