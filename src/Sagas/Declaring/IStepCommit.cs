using AspireRedis.Coordination.Queue;

namespace AspireRedis.Coordination;

/// <summary>The inbox entry with which a step or an undo commits in SQL.</summary>
internal interface IStepCommit
{
    /// <summary>Gets the id of the inbox's entry.</summary>
    string Id { get; }

    bool IsUndo { get; }

    CancellationToken Token { get; }

    /// <summary>Gets the attempt in which the application's code runs.</summary>
    UnitOfWork Work { get; }

    /// <summary>Gets or sets a value indicating whether this attempt has begun to commit in an inbox.</summary>
    bool HasBegun { get; set; }

    /// <summary>Returns the text for an inbox. It refuses a result that Redis would refuse, because a commit in SQL is final.</summary>
    string Encode(Next next);

    /// <summary>Takes the result from an inbox's entry.</summary>
    /// <exception cref="PermanentFailureException">The entry is closed.</exception>
    void Accept(InboxEntry entry);

    /// <summary>Returns the committed result as the step has returned it.</summary>
    /// <inheritdoc cref="SagaWriter.ReadState" path="/exception"/>
    Next Decode();
}
