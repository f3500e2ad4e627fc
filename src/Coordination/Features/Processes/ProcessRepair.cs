namespace AspireRedis.Coordination;

/// <summary>Specifies what <see cref="IProcesses.RepairAllAsync"/> does with each process.</summary>
public enum ProcessRepair
{
    /// <summary>The next attempt starts now; see <see cref="IProcesses.RetryAsync"/>.</summary>
    Retry,

    /// <summary>The process skips its current step or undo; see <see cref="IProcesses.SkipAsync"/>.</summary>
    Skip,

    /// <summary>The process is undone, unless it is too late; see <see cref="ProcessExtensions.Cancel"/>.</summary>
    Cancel,

    /// <summary>The process ends, even during or after a pivot; see <see cref="IProcesses.AbortAsync"/>.</summary>
    Abort,
}
