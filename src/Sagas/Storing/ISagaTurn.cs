namespace AspireRedis.Coordination;

/// <summary>The delivery that changes a saga, and may continue it afterwards.</summary>
internal interface ISagaTurn
{
    SagaMessage Message { get; }

    /// <summary>Gets a value indicating whether an earlier delivery of the message may have begun the current step.</summary>
    bool WasInterrupted { get; }

    /// <summary>Returns true if this delivery may run the saga's next step or undo.</summary>
    bool MayContinue(SagaRecord saga);
}
