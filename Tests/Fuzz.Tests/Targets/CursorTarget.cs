using AspireRedis.Coordination;

namespace AspireRedis.Fuzzing.Targets;

/// <summary>Cursors, which are stream entry IDs that clients send to continue a list or an event stream.</summary>
internal sealed class CursorTarget : IFuzzTarget
{
    public string Name => "cursor";

    public void Read(byte[] input)
    {
        var text = Fields.Text(input);
        if (StreamEntryId.IsValid(text))
        {
            FindingException.ThrowUnlessSame(StreamEntryId.Parse(text), StreamEntryId.Parse(StreamEntryId.Normalise(text)));
            StartPosition.From(text);
            StartPosition.After(text);
        }
    }
}
