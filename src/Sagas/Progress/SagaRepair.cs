namespace AspireRedis.Coordination;

/// <summary>Specifies what <see cref="ISagas.RepairAllAsync"/> does with each saga.</summary>
public enum SagaRepair
{
    /// <summary>The next attempt starts now; see <see cref="ISagas.RetryAsync"/>.</summary>
    Retry,

    /// <summary>The saga skips its current step or undo; see <see cref="ISagas.SkipAsync"/>.</summary>
    Skip,

    /// <summary>The saga is undone, unless it is too late; see <see cref="SagaExtensions.Cancel"/>.</summary>
    Cancel,

    /// <summary>The saga ends, even during or after a pivot; see <see cref="ISagas.AbortAsync"/>.</summary>
    Abort,
}
