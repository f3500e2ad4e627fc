using AspireRedis.Coordination;
using AspireRedis.Puppet.Holding;

namespace AspireRedis.Puppet.StreamWorkers;

/// <summary>Records how the events whose numbers end with one digit have taken effect. The digit is the id of the record.</summary>
/// <param name="Count">The number of effects.</param>
/// <param name="FirstWrong">The first event that took effect twice or out of order; null if there is none.</param>
[RedisName("progress")]
public sealed record Progress(int Count = 0, int? FirstWrong = null)
{
    /// <summary>Returns the name of the records that belong to a stream.</summary>
    public static string NameOf(string stream) => "progress-" + string.Concat(stream.Split('{', '}'));

    public static Task AdvanceAsync(EventContext context, Numbered message, CancellationToken cancellationToken)
        => context.CommitAsync(async tx =>
        {
            var id = $"{message.Number % 10}";
            var before = await tx.GetAsync<Progress>(id) ?? new Progress();
            tx.Set(id, new Progress(before.Count + 1, before.FirstWrong ?? (message.Number / 10 == before.Count ? null : message.Number)));
        }, cancellationToken);
}
