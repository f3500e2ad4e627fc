using AspireRedis.Coordination;

namespace AspireRedis.Fuzzing.Targets;

/// <summary>Entries in dead-letter streams, which are shown to operators.</summary>
internal sealed class DeadLetterTarget : IFuzzTarget
{
    public string Name => "dead-letter";

    // Entries that are not dead letters must be skipped without an exception.
    public void Read(byte[] input)
        => RedisDeadLetters.Read(new("orders", "orders", null), new("1764406800000-0", Fields.Of(input), Size: input.Length));
}
