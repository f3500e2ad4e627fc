using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Queue;

namespace AspireRedis.Coordination;

/// <summary>The options of a step and of its undo. A duration can be up to 30 days long.</summary>
public sealed class StepOptions
{
    /// <summary>
    /// Gets or sets the number of consecutive failures after which the step has failed. A crash and an outage of Redis do not
    /// count. A <see cref="RetryLaterException"/> resets the count if the step throws it, but not if middleware does. Default 10.
    /// </summary>
    public int MaxAttempts { get; set; } = 10;

    /// <summary>
    /// Gets or sets how many times the undo may fail before the saga is stuck. It then keeps trying after each
    /// <see cref="MaxRetryDelay"/>. Default 10.
    /// </summary>
    internal int MaxUndoAttempts { get; set; } = 10;

    /// <summary>Gets or sets the time after which an attempt has failed, and its token is cancelled. Default 5 min.</summary>
    public TimeSpan Timeout { get; set; } = TimeSpan.FromMinutes(5);

    /// <summary>Gets or sets the longest delay before the first retry. It doubles with each further retry. Default 1 s.</summary>
    public TimeSpan RetryDelay { get; set; } = TimeSpan.FromSeconds(1);

    /// <summary>Gets or sets the maximum delay before a retry. Default 5 min.</summary>
    public TimeSpan MaxRetryDelay { get; set; } = TimeSpan.FromMinutes(5);

    /// <summary>
    /// Gets or sets a value indicating whether new sagas and new rounds leave out the step. Earlier rounds still run and undo it,
    /// so remove the step only when they have ended. Default false.
    /// </summary>
    public bool IsRetired { get; set; }

    /// <summary>
    /// Gets or sets a value indicating whether this step is the point of no return of its round. After its success, a cancellation
    /// waits for the end of the round, and a failure undoes nothing. A wait succeeds when it takes its signal. Default false.
    /// </summary>
    /// <remarks>
    /// <para>
    /// A pivot without an undo is retried until it returns a result or throws a <see cref="PermanentFailureException"/>. A
    /// cancellation waits for that. After <see cref="MaxAttempts"/>, the saga is stuck, and keeps trying at a slow rate.
    /// </para>
    /// <para>This is the pivot transaction of a saga; see Chris Richardson, "Microservices Patterns", chapter 4.</para>
    /// </remarks>
    public bool IsPivot { get; set; }

    /// <summary>
    /// Gets or sets a value indicating whether a round may repeat this step although it has an undo. A failure or a cancellation
    /// then undoes all its runs in that round, in reverse. Without this option, the repetition makes the saga stuck. Default false.
    /// </summary>
    /// <remarks>To repeat work that has succeeded and must stay, return <see cref="Next.ContinueAsNew{T}(T)"/> instead.</remarks>
    public bool UndoAllRuns { get; set; }

    internal RetryPolicy RetriesOf(bool isUndo) => new(isUndo ? MaxUndoAttempts : MaxAttempts, RetryDelay, MaxRetryDelay);

    internal void Validate()
    {
        OptionRange.Check(MaxAttempts, 1, int.MaxValue);
        OptionRange.CheckTime(Timeout, TimeSpan.FromMilliseconds(1));
        OptionRange.CheckTime(RetryDelay, TimeSpan.FromMilliseconds(1));
        OptionRange.CheckTime(MaxRetryDelay, RetryDelay);
    }
}
