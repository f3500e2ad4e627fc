using AspireRedis.Coordination;

namespace AspireRedis.Fuzzing.Targets;

/// <summary>Cursors, which clients send to continue a list. They are stream entry IDs or positions in an index.</summary>
internal sealed class CursorTarget : IFuzzTarget
{
    public string Name => "cursor";

    public void Read(byte[] input)
    {
        var text = Fields.Text(input);
        if (StreamEntryId.IsValid(text))
        {
            FindingException.ThrowUnlessSame(StreamEntryId.Parse(text), StreamEntryId.Parse(StreamEntryId.Normalise(text)));
        }
        try
        {
            var entry = IndexEntry.FromCursor(text);
            FindingException.ThrowUnlessSame(entry, IndexEntry.FromCursor(entry.ToCursor()));
        }
        catch (ArgumentException e) when (e.ParamName == "cursor")
        {
            // The shop responds with status 400.
        }
    }
}
