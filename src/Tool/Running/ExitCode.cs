namespace AspireRedis.Tool;

/// <summary>The exit codes of all commands.</summary>
internal static class ExitCode
{
    public const int Success = 0;

    /// <summary>The command was completed and found problems in the deployment or its data.</summary>
    public const int ProblemsFound = 1;

    /// <summary>An argument, the connection string or the configuration is invalid.</summary>
    public const int InvalidArguments = 2;

    /// <summary>The command failed and changed nothing.</summary>
    public const int Failed = 3;

    /// <summary>The command started a change but did not complete it.</summary>
    public const int Incomplete = 4;

    /// <summary>A signal cancelled the command before it changed anything.</summary>
    public const int Cancelled = 130;
}
