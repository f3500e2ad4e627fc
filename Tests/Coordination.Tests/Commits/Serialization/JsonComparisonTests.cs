using System.Text.Json.Nodes;

namespace AspireRedis.Coordination.Tests.Commits.Serialization;

[Trait("Speed", "Fast")]
public sealed class JsonComparisonTests
{
    [Theory]
    [InlineData("[1,2,2,null]", "[1,null,2,2]")]
    [InlineData("[1.0,2]", "[2,1]")]
    [InlineData("""[{"a":[1,2]},{"a":[3]}]""", """[{"a":[3],"new":0},{"a":[2,1],"new":0}]""")]
    [InlineData("""[{"a":1,"b":1},{"a":2}]""", """[{"a":2,"b":0},{"a":1,"b":1}]""")]
    public void Copy_in_another_order_or_with_new_properties_has_lost_nothing(string stored, string copy)
        => Assert.Null(JsonComparison.FindLoss(JsonNode.Parse(stored), JsonNode.Parse(copy)));

    [Theory]
    [InlineData("[1,2,2]", "[2,1,1]", "changes the value of $[2]")]
    [InlineData("""[{"a":1},{"a":2,"b":1}]""", """[{"a":2},{"a":1}]""", "does not know the property $[1].b")]
    public void Loss_in_a_reordered_set_is_found(string stored, string copy, string loss)
        => Assert.Contains(loss, JsonComparison.FindLoss(JsonNode.Parse(stored), JsonNode.Parse(copy)), StringComparison.Ordinal);

    [Theory]
    [InlineData("\"user-N\"", "\"user-N\"")]
    [InlineData("""{"id":N,"old":1}""", """{"id":N}""")]
    [InlineData("""{"id":N}""", """{"id":N,"title":null}""")]
    public void Cost_of_a_reordered_set_grows_with_its_size(string storedItem, string copiedItem)
    {
        Assert.InRange(BytesFor(5000), 0, 13 * BytesFor(500));

        long BytesFor(int size)
        {
            var stored = SetOf(storedItem, Enumerable.Range(0, size));
            var copy = SetOf(copiedItem, Enumerable.Range(0, size).Reverse());
            var before = GC.GetAllocatedBytesForCurrentThread();
            Assert.Null(JsonComparison.FindChange(stored, copy));
            return GC.GetAllocatedBytesForCurrentThread() - before;
        }
    }

    private static JsonNode SetOf(string item, IEnumerable<int> numbers)
        => JsonNode.Parse($"[{string.Join(',', numbers.Select(number => item.Replace("N", $"{number}", StringComparison.Ordinal)))}]")!;
}
