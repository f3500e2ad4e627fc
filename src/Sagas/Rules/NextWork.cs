namespace AspireRedis.Coordination;

/// <summary>Specifies what a delivery does next for its saga.</summary>
internal enum NextWork
{
    StoreCancellation,
    AcceptCancellation,

    /// <summary>A pause or an operator's repair comes first, so the saga goes to the end of the queue.</summary>
    Requeue,
    BeginOrEnd,
    RunStep,
}
