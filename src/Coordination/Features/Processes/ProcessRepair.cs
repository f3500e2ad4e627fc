namespace AspireRedis.Coordination;

/// <summary>Specifies what <see cref="IProcesses.RepairAllAsync"/> does with each process.</summary>
public enum ProcessRepair
{
    /// <summary>The next attempt starts now; see <see cref="IProcesses.RetryAsync"/>.</summary>
    Retry,

    /// <summary>The process skips its current step or undo; see <see cref="IProcesses.SkipAsync"/>.</summary>
    Skip,

    /// <summary>The process is undone; see <see cref="ProcessExtensions.Cancel"/>.</summary>
    Cancel,
}
