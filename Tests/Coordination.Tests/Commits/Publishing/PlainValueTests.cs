using System.Text.Json;
using System.Text.Json.Serialization;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Commits.Publishing;

[Trait("Speed", "Fast")]
public sealed class PlainValueTests
{
    private static readonly JsonSerializerOptions s_json = new(JsonSerializerOptions.Web)
    {
        Converters = { new JsonStringEnumConverter() },
    };

    private static readonly TestTopic<Node> s_topic = new("nodes", options => options.AcceptsPlainEntries = true, s_json);
    private static readonly TestTopic<Sale> s_sales = new("sales", options => options.AcceptsPlainEntries = true, s_json);

    [Theory]
    [InlineData("day", "7", "is not a value of DayOfWeek")]
    [InlineData("day", "\"7\"", "is not a value of DayOfWeek")]
    [InlineData("day", "\"Monday,Tuesday\"", "must be one name")]
    [InlineData("at", "\"2027-01-02T10:00:00\"", "Z or an offset")]
    [InlineData("at", "\"2027-01-02\"", "Z or an offset")]
    [InlineData("hold", "\"30\"", "must have the format")]
    [InlineData("hold", "\"48:00:00\"", "could not be converted")]
    [InlineData("weight", "1e40", "is too large")]
    [InlineData("tags", "null", "must not be null")]
    [InlineData("tags", """["a",null]""", "must not be null")]
    [InlineData("holds", """{"Monday":["00:00:30","30"]}""", "must have the format")]
    [InlineData("holds", """{"7":[]}""", "is not a value of DayOfWeek")]
    [InlineData("holds", """{"Monday":null}""", "must not be null")]
    [InlineData("holds", """{"Monday":[],"Monday":[]}""", "is repeated")]
    [InlineData("next", """{"hold":"00:00:01","Hold":"00:00:02"}""", "is repeated")]
    [InlineData("shape", """{"$type":"timed","hold":"30"}""", "must have the format")]
    public void Wrong_value_is_rejected_at_every_depth(string property, string json, string reason)
    {
        Assert.All(PlacesOf(property, json), fields =>
        {
            var failure = Assert.Throws<StreamDecodeException>(() => s_topic.Decode(fields));
            Assert.Contains(reason, failure.Message, StringComparison.Ordinal);
            Assert.Contains($".{property}", failure.Message, StringComparison.Ordinal);
        });
    }

    [Theory]
    [InlineData("day", "\"Monday\"")]
    [InlineData("day", "1")]
    [InlineData("at", "null", true)]
    [InlineData("access", "\"Read, Write\"")]
    [InlineData("at", "\"2027-01-02T10:00:00-05:00\"")]
    [InlineData("hold", "\"1.00:00:30\"")]
    [InlineData("weight", "3.4028235e38")]
    [InlineData("notes", """["a",null]""")]
    [InlineData("holds", """{"Monday":["00:00:30"]}""")]
    [InlineData("seconds", "\"30\"")]
    [InlineData("anything", """{"hold":"30","a":[null]}""")]
    public void Right_value_is_the_same_at_every_depth(string property, string json, bool needsJson = false)
    {
        var expected = JsonSerializer.Deserialize<Node>($$"""{"{{property}}":{{json}}}""", s_json);

        var decoded = PlacesOf(property, json).Skip(needsJson ? 1 : 0).Select(s_topic.Decode);

        Assert.All(decoded, node => Assert.Equal(JsonSerializer.Serialize(expected), JsonSerializer.Serialize(Innermost(node))));

        static Node Innermost(Node node) => node.Next ?? node.Children?[0].Next ?? node;
    }

    [Fact]
    public void Values_are_checked_even_if_the_type_is_not_declared_as_plain()
    {
        var topic = new TestTopic<Node>("undeclared");

        var failure = Assert.Throws<StreamDecodeException>(() => topic.Decode([new("schema_version", 1), new("hold", "30")]));

        Assert.Contains("$.hold must have the format", failure.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void Property_that_clashes_with_a_reserved_name_needs_its_JSON_name()
    {
        var topic = new TestTopic<Cancelled>("cancelled", options => options.AcceptsPlainEntries = true);

        var failure = Assert.Throws<StreamDecodeException>(() => topic.Decode([new("event_id", "concert")]));

        Assert.Contains("lacks the field 'eventId'. Use exactly this name, because 'event_id' is reserved", failure.Message);
        Assert.Equal(new Cancelled("concert"), topic.Decode([new("event_id", "7"), new("eventId", "concert")]));
    }

    [Theory]
    [InlineData("gift-note")]
    [InlineData("Gift Note")]
    [InlineData("GIFT_NOTE")]
    [InlineData(" giftnote\t")]
    public void Case_and_separators_do_not_matter_in_the_name_of_a_field(string field)
        => Assert.Equal(new Sale(1, GiftNote: "for Ann"), s_sales.Decode([new("Order-ID", "1"), new(field, "for Ann")]));

    [Theory]
    [InlineData("2027-01-02T10:00:00Z", true)]
    [InlineData(" 2027-01-02T10:00:00.000000000Z\n", true)]
    [InlineData("2027-01-02T11:00:00+01:00", true)]
    [InlineData("2027-01-02T11:00:00,0+0100", true)]
    [InlineData("2027-01-02 11:00:00+01", true)]
    [InlineData("2027-01-02T10:00", true)]
    [InlineData("02.01.2027 10:00", false)]
    [InlineData("02/01/2027 10:00", false)]
    [InlineData("27-01-02 10:00", false)]
    [InlineData("10:00", false)]
    [InlineData("1.5", false)]
    [InlineData("1798884000", false)]
    [InlineData("2027-13-02T10:00:00Z", false)]
    public void Time_of_an_event_is_in_ISO_8601_or_comes_from_the_entry_id(string text, bool isIso)
    {
        var expected = isIso ? new DateTimeOffset(2027, 1, 2, 10, 0, 0, TimeSpan.Zero) : DateTimeOffset.FromUnixTimeMilliseconds(1000);

        Assert.Equal(expected, StreamFields.OccurredAtOf("1000-0", [new("occurred_at", text)]));
    }

    [Fact]
    public void Two_spellings_of_one_field_are_rejected()
    {
        var failure = Assert.Throws<StreamDecodeException>(() => s_sales.Decode([new("order_id", "1"), new("order-id", "2")]));

        Assert.Contains("'order-id' of 'sale' repeats the field 'order_id'", failure.Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("order_id", "1.5", "of the type Int64, such as 42")]
    [InlineData("total", "1,5", "of the type Decimal, such as 159.99")]
    [InlineData("is-gift", "True", "of the type Boolean, such as true or false")]
    [InlineData("paid at", "02.01.2027", "of the type DateTimeOffset, such as 2027-01-02T10:00:00Z")]
    [InlineData("delay", "30", "of the type TimeSpan, such as 00:05:00")]
    [InlineData("day", "Montag", "a name or number of DayOfWeek")]
    [InlineData("skus", "sofa,chair", "a JSON array")]
    public void Wrong_value_is_rejected_with_the_type_and_form_of_its_field(string field, string text, string form)
    {
        NameValueEntry[] fields = [new(field, text), new("order_id", "1")];

        var failure = Assert.Throws<StreamDecodeException>(() => s_sales.Decode([.. fields.DistinctBy(entry => entry.Name)]));

        Assert.Contains($"the field '{field}' of 'sale' must be {form}", failure.Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("name")]
    [InlineData("tags")]
    [InlineData("event_json")]
    public void Field_that_is_not_UTF8_is_rejected(string field)
    {
        byte[] binary = [.. "{\"name\":\""u8, 0x80, .. "\"}"u8];

        var failure = Assert.Throws<StreamDecodeException>(() => s_topic.Decode([new(field, binary)]));

        Assert.Matches($"'{field}'.*not UTF-8", failure.Message);
    }

    /// <summary>Returns entries that have a value as a field, in event_json, in an object, and in an object in a list.</summary>
    private static IEnumerable<NameValueEntry[]> PlacesOf(string property, string json)
    {
        var owner = $$"""{"{{property}}":{{json}}}""";
        yield return [new(property, json.Trim('"'))];
        yield return [new("event_json", owner)];
        yield return [new("next", owner)];
        yield return [new("children", $$"""[{"next":{{owner}}}]""")];
    }

    [RedisName("cancelled")]
    private sealed record Cancelled(string EventId);

    [RedisName("sale")]
    private sealed record Sale(
        [property: JsonRequired] long OrderId,
        string? GiftNote = null,
        decimal Total = 0,
        bool IsGift = false,
        DateTimeOffset? PaidAt = null,
        TimeSpan? Delay = null,
        DayOfWeek? Day = null,
        string[]? Skus = null);

    [RedisName("node")]
    private sealed record Node(
        string? Name = null,
        DayOfWeek? Day = null,
        FileAccess? Access = null,
        DateTimeOffset? At = null,
        TimeSpan? Hold = null,
        float Weight = 0,
        List<string> Tags = null!,
        string?[]? Notes = null,
        Dictionary<DayOfWeek, TimeSpan[]>? Holds = null,
        [property: JsonConverter(typeof(SecondsConverter))] TimeSpan Seconds = default,
        JsonElement? Anything = null,
        Shape? Shape = null,
        Node? Next = null,
        Node[]? Children = null);

    [JsonDerivedType(typeof(Timed), "timed")]
    private abstract record Shape;

    private sealed record Timed(TimeSpan Hold) : Shape;

    private sealed class SecondsConverter : JsonConverter<TimeSpan>
    {
        public override TimeSpan Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options)
            => TimeSpan.FromSeconds(JsonSerializer.Deserialize<double>(ref reader, JsonSerializerOptions.Web));

        public override void Write(Utf8JsonWriter writer, TimeSpan value, JsonSerializerOptions options)
            => writer.WriteNumberValue(value.TotalSeconds);
    }
}
