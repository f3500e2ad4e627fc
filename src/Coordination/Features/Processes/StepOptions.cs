using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Queue;

namespace AspireRedis.Coordination;

/// <summary>The options of a step and of its undo. A duration can be up to 30 days long.</summary>
public sealed class StepOptions
{
    /// <summary>
    /// Gets or sets the number of failed attempts after which the process is undone. A crash, an outage of Redis and a
    /// <see cref="RetryLaterException"/> do not count. Default 10.
    /// </summary>
    public int MaxAttempts { get; set; } = 10;

    /// <summary>Gets or sets how many times the undo may fail before the process is stuck. Default 10.</summary>
    public int MaxUndoAttempts { get; set; } = 10;

    /// <summary>Gets or sets the time after which an attempt has failed, and its token is cancelled. Default 5 min.</summary>
    public TimeSpan Timeout { get; set; } = TimeSpan.FromMinutes(5);

    /// <summary>Gets or sets the longest delay before the first retry. It doubles with each further retry. Default 1 s.</summary>
    public TimeSpan RetryDelay { get; set; } = TimeSpan.FromSeconds(1);

    /// <summary>Gets or sets the maximum delay before a retry. Default 5 min.</summary>
    public TimeSpan MaxRetryDelay { get; set; } = TimeSpan.FromMinutes(5);

    /// <summary>
    /// Gets or sets a value indicating whether processes pass over the step. Those that have already reached it can
    /// still finish or undo it. Set this before you remove a step. Default false.
    /// </summary>
    public bool IsRetired { get; set; }

    internal RetryPolicy RetriesOf(bool isUndo) => new(isUndo ? MaxUndoAttempts : MaxAttempts, RetryDelay, MaxRetryDelay);

    internal void Validate()
    {
        OptionRange.Check(MaxAttempts, 1, int.MaxValue);
        OptionRange.Check(MaxUndoAttempts, 1, int.MaxValue);
        OptionRange.CheckTime(Timeout, TimeSpan.FromMilliseconds(1));
        OptionRange.CheckTime(RetryDelay, TimeSpan.FromMilliseconds(1));
        OptionRange.CheckTime(MaxRetryDelay, RetryDelay);
    }
}
