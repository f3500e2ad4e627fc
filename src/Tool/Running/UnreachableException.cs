namespace AspireRedis.Tool;

/// <summary>The exception that is thrown when no node of the deployment responds.</summary>
internal sealed class UnreachableException(string message) : Exception(message);
