using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization.Metadata;
using FsCheck;
using FsCheck.Fluent;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

/// <summary>
/// Checks that an event from a stream equals the same event after serialization and deserialization with System.Text.Json.
/// </summary>
[Trait("Speed", "Fast")]
public sealed class StreamRoundTripTests
{
    private static readonly string[] s_texts = ["", "x", "12", "-7", "true", "null", "1.50", "{\"a\":1}", "[", "\"", "a\nb\0", "Stühle 🪑",
        " 5 ", "EUR", "DarkBlue"];

    [Fact]
    public void Random_events_survive_a_round_trip()
        => Check.QuickThrowOnFailure(Prop.ForAll(Odds().ToArbitrary(), value => Equal(value, OddJson.Default.Odd)));

    public static TheoryData<string, Odd> Known => new()
    {
        { "a string where anything may be", new Odd { Note = "n", Element = JsonSerializer.SerializeToElement("5"),
            Node = JsonValue.Create("6"), Anything = JsonSerializer.SerializeToElement("7") } },
        { "a number where anything may be", new Odd { Note = "n", Element = JsonSerializer.SerializeToElement(5),
            Node = JsonValue.Create(6), Anything = JsonSerializer.SerializeToElement(7) } },
        { "an object where anything may be", new Odd { Note = "n", Element = JsonElement.Parse("""{"a":[1,null]}"""),
            Node = new JsonObject { ["b"] = null } } },
        { "null where the default is another", new Odd { Note = "n", Currency = null, Count = null, Colour = null } },
        { "null that is required", new Odd { Note = null } },
        { "numbers that .NET has no code for", new Odd { Note = "n", Half = (Half)1.5, Huge = Int128.MaxValue, Bits = UnsignedEnum.Most } },
        { "converters", new Odd { Note = "n", Money = new(49.90m), Pair = new(1, "two"),
            At = DateTimeOffset.FromUnixTimeMilliseconds(1767225600123) } },
        { "numbers as strings", new Odd { Note = "n", AsString = 12, Real = double.NaN } },
        { "properties that the contract does not list", new Odd { Note = "n",
            Rest = new() { ["event_id"] = JsonSerializer.SerializeToElement("mine"), ["x"] = JsonSerializer.SerializeToElement(1) } } },
    };

    [Theory]
    [MemberData(nameof(Known), DisableDiscoveryEnumeration = true)]
    public void Edge_case_values_survive_a_round_trip(string what, Odd value)
    {
        Assert.NotEmpty(what);
        Assert.True(Equal(value, OddJson.Default.Odd), what);
    }

    [Fact]
    public void Derived_types_dictionaries_and_JSON_nodes_survive_a_round_trip()
    {
        Assert.True(Equal<Shape>(new Circle("c", 1.5, null), OddJson.Default.Shape));
        Assert.True(Equal<Shape>(new Square("s", 2), OddJson.Default.Shape));
        Assert.True(Equal(new Dictionary<string, int> { ["a"] = 1, ["event_type"] = 2 }, OddJson.Default.DictionaryStringInt32));
        Assert.True(Equal(new JsonObject { ["a"] = "1", ["b"] = null }, OddJson.Default.JsonObject));
    }

    [Fact]
    public void Extra_JSON_is_stored_only_for_values_that_plain_fields_cannot_represent()
    {
        Assert.DoesNotContain("event_json", Fields(Topic(EverythingJson.Default.Line),
            new Line("xyz123", 2, 49.90m)).Keys);
        var fields = Fields(Topic(EverythingJson.Default.Line), new Line("xyz123", 2, null));
        // The additional JSON contains only the values that plain fields cannot represent.
        Assert.Equal(("""{"price":null}""", "xyz123", "2"), (fields["event_json"], fields["sku"], fields["quantity"]));
    }

    [Fact]
    public void Entry_is_decoded_from_its_plain_fields_unless_a_property_is_missing()
    {
        var topic = Topic(EverythingJson.Default.Line);
        NameValueEntry[] fields = [new("event_type", "line"), new("schema_version", 1), new("sku", "xyz123"), new("quantity", 2)];

        Assert.Equal(new Line("xyz123", 2, 5), topic.Decode([.. fields, new("price", 5)]));
        Assert.Contains("'price'", Assert.Throws<StreamDecodeException>(() => topic.Decode(fields)).Message, StringComparison.Ordinal);
    }

    private static Gen<Odd> Odds()
    {
        var text = Gen.Elements(s_texts);
        var leaf = Gen.OneOf(
            text.Select(t => JsonValue.Create(t).ToJsonString()), Gen.Choose(-100, 100).Select(n => $"{n}"),
            Gen.Elements("true", "null", "1.50", "1e400"));
        var json = Gen.OneOf(leaf, leaf.ListOf().Select(l => $"[{string.Join(',', l)}]"), leaf.Select(l => $$"""{"a":{{l}}}"""));
        return
            from element in json
            from any in json
            from anything in json
            from rest in json
            from texts in text.Or(Gen.Constant<string>(null!)).ArrayOf(3)
            from numbers in Gen.Choose(-1000, 1000).ArrayOf(6)
            from hasRest in Gen.Elements(true, false)
            select new Odd
            {
                Element = JsonElement.Parse(element),
                Node = JsonNode.Parse(any),
                Anything = JsonElement.Parse(anything),
                Currency = texts[0],
                Note = texts[1],
                First = texts[2] ?? "",
                Count = numbers[0] < 0 ? null : numbers[0],
                Half = (Half)(numbers[1] / 4.0),
                Huge = (Int128)numbers[2] * long.MaxValue,
                Bits = numbers[3] < 0 ? UnsignedEnum.Most : UnsignedEnum.None,
                Colour = (numbers[4] & 3) switch { 0 => null, 1 => Colour.Red, 2 => Colour.DarkBlue, _ => (Colour)17 },
                Money = new(numbers[5] / 100m),
                Pair = new(numbers[5], texts[2] ?? ""),
                At = DateTimeOffset.FromUnixTimeMilliseconds(numbers[4]),
                AsString = numbers[3],
                Real = numbers[1] < 0 ? double.NaN : numbers[1],
                Rest = hasRest ? new() { [texts[0] ?? "extra"] = JsonElement.Parse(rest) } : null,
            };
    }

    /// <summary>Returns whether an event that was read from a stream equals the event that was deserialized from JSON.</summary>
    private static bool Equal<T>(T value, JsonTypeInfo<T> json)
        where T : class
    {
        var topic = Topic(json);
        var entry = new StreamEntry("1-1",
            [.. Fields(topic, value).Select(f => new NameValueEntry(f.Key, System.Text.Encoding.UTF8.GetBytes(f.Value)))]);
        var text = JsonSerializer.Serialize(value, json);
        return entry["event_id"] == "own-id"
            && JsonSerializer.Serialize(topic.Decode(entry.Values), json)
            == JsonSerializer.Serialize(JsonSerializer.Deserialize(text, json)!, json);
    }

    private static TestTopic<T> Topic<T>(JsonTypeInfo<T> json)
        where T : class
        => new("k", events => events.Name = "odd", json.Options);

    /// <summary>Returns the fields of the entry, and checks that their names are unique.</summary>
    private static Dictionary<string, string> Fields<T>(TestTopic<T> topic, T value)
        where T : class
    {
        var fields = topic.Encode(value, "own-id").Select(f => new KeyValuePair<string, string>(f.Name!, f.Value!)).ToList();
        Assert.Equal(fields.Count, fields.DistinctBy(f => f.Key).Count());
        return fields.ToDictionary();
    }
}
