using AspireRedis.Coordination;

namespace AspireRedis.Benchmarks.Growth.Workloads;

/// <summary>The event and the channel message of the workloads.</summary>
[RedisName("note")]
internal sealed record Note(int Number, bool Fails = false)
{
    public const string Stream = "events:note";
    public const string Group = "readers";
}

/// <summary>Counts each note, and turns it into a dead letter if it asks for that.</summary>
internal sealed class NoteHandler(Tally tally) : IEventHandler<Note>, IBatchHandler<Note>, IChannelHandler<Note>
{
    public static void AddTo(RedisCoordinationBuilder redis) => redis.AddHandler<Note, NoteHandler>(Note.Group);

    public Task HandleAsync(Note message, EventContext context, CancellationToken cancellationToken)
        => HandleAsync(message, cancellationToken);

    public Task HandleAsync(EventBatch<Note> batch, CancellationToken cancellationToken)
        => Task.WhenAll(batch.Events.Select(batched => HandleAsync(batched.Message, cancellationToken)));

    public Task HandleAsync(Note message, CancellationToken cancellationToken)
    {
        tally.Add();
        return message.Fails ? Task.FromException(new PermanentFailureException("The note is refused.")) : Task.CompletedTask;
    }

    public Task HandleGapAsync(ChannelGap gap, CancellationToken cancellationToken) => Task.CompletedTask;
}
