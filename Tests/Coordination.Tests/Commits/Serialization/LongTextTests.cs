using System.Text.Encodings.Web;
using System.Text.Json;

namespace AspireRedis.Coordination.Tests.Commits.Serialization;

/// <summary>Tests texts that are too long to be written in one segment.</summary>
[Trait("Speed", "Fast")]
public sealed class LongTextTests
{
    private const int SegmentLength = 16 * 1024;

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Long_text_has_the_same_JSON_wherever_a_segment_ends(bool isRelaxed)
    {
        var encoder = isRelaxed ? JavaScriptEncoder.UnsafeRelaxedJsonEscaping : null;
        var plain = new JsonSerializerOptions(JsonSerializerOptions.Default) { Encoder = encoder };
        var stored = StoredJson.From(plain);

        for (var start = SegmentLength - 8; start <= SegmentLength; start++)
        {
            var part = new string('x', start) + "😀\"ü\n<€";
            string[] texts = [part, part + part, part[..start], "short"];

            Assert.Equal(JsonSerializer.SerializeToUtf8Bytes(texts, plain), JsonSerializer.SerializeToUtf8Bytes(texts, stored));
        }
    }
}
