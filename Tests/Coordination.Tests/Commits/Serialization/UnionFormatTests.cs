using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using StackExchange.Redis;
using static AspireRedis.Coordination.Tests.Commits.Serialization.UnionStoreCases;

namespace AspireRedis.Coordination.Tests.Commits.Serialization;

/// <summary>Tests the stored JSON of unions and closed hierarchies, and how two releases of them read each other's events.</summary>
[Trait("Speed", "Fast")]
public sealed class UnionFormatTests
{
    [Fact]
    public void Class_is_stored_with_its_name_and_a_framework_type_as_it_is()
    {
        AssertStored<Size>(42, "42");
        AssertStored<Size>("42", "\"42\"");
        AssertStored<Size>(default, "null");
        AssertStored<Size?>(null, "null");
        AssertStored<Payment?>(new Payment(new Card("a")), """{"$type":"card","id":"a"}""");
        AssertStored<Payment>(new Voucher("a"), """{"$type":"voucher","id":"a"}""");
        AssertStored<Classified>(new Bike(1), """{"$type":"bike","size":1}""");
        AssertStored<Mixed>(true, "true");
        AssertStored<Mixed>(OldColour.Red, """{"$type":"colour","value":"Red"}""");
        AssertStored<Mixed>(new Link(new Link(false)), """{"$type":"link","next":{"$type":"link","next":false}}""");
        AssertStored(new Happening(new Payment(new Card("a"))), """{"$type":"card","id":"a"}""");
        AssertStored<Happening>(new Truck(2), """{"$type":"truck","size":2}""");
        AssertStored<Vehicle>(new Truck(2), """{"$type":"truck","size":2}""");
        AssertStored<Result<int>>(new Ok<int>(1), """{"$type":"ok","value":1}""");
        AssertStored(new Card("a"), """{"id":"a"}""");
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Nested_union_needs_its_size_only_once(bool isInLists)
    {
        const int Length = 2_900_000;
        var schema = SchemaOf<Box<Thread>>();
        Thread thread = new string('a', Length);
        for (var depth = 0; depth < 55; depth++)
        {
            thread = isInLists ? new Thread(new List<Thread> { thread }) : new Thread(new Reply(thread));
        }

        var stored = schema.Serialize(new Box<Thread>(thread));
        var before = GC.GetAllocatedBytesForCurrentThread();
        var copy = schema.Deserialize(stored);
        var allocated = GC.GetAllocatedBytesForCurrentThread() - before;

        Assert.InRange(allocated, Length * sizeof(char), 2 * Length * sizeof(char));
        Assert.True(stored.SequenceEqual(schema.Serialize(copy)));
    }

    [Fact]
    public void Case_is_found_wherever_its_name_stands()
    {
        var schema = SchemaOf<Box<List<Mixed>>>();
        var json = """{"value":[{"next":{"value":"Red","other":[{}],"$type":"colour"},"$type":"link"},true]}"""u8;

        var copy = (Box<List<Mixed>>)schema.Deserialize(json.ToArray());

        Assert.Equal([new Link(OldColour.Red), true], copy.Value.Select(mixed => mixed.Value));
    }

    [Fact]
    public void List_in_a_union_keeps_the_case_of_each_item()
    {
        var schema = SchemaOf<Box<Mixed>>();

        var copy = (Box<Mixed>)schema.RoundTrip(new Box<Mixed>(new List<Size> { 1, "1" }));

        Assert.Equal([1, "1"], Assert.IsType<List<Size>>(copy.Value.Value).Select(size => size.Value));
    }

    [Fact]
    public void Inferred_discriminator_stays_the_same_after_its_class_is_renamed()
    {
        // This is the JSON of version 0.3.0, in which the class was called Circle.
        const string Json = """{"$type":"Circle","radius":2}""";
        var channel = TypesOf<Figure>().Channels.Of(typeof(Figure));

        AssertStored<Figure>(new Disc(2), Json);
        Assert.Equal(Json, JsonSerializer.Serialize(new Disc(2), channel.Json));
        Assert.Equal(typeof(Figure), TypesOf<Figure>().Events.Of(typeof(Disc)).Type);
    }

    [Fact]
    public void Option_to_infer_makes_a_closed_class_the_stored_type_and_needs_the_names_of_the_classes()
    {
        var types = TypesOf<Card>(json => json.InferClosedTypePolymorphism = true);

        var refusal = Assert.Throws<InvalidOperationException>(() => new Schema(typeof(Box<Tool>), types.Records.Json));

        Assert.Contains("Add [RedisName(\"BandSaw\")] to BandSaw", refusal.Message, StringComparison.Ordinal);
        Assert.Equal(typeof(Vehicle), StoredJson.RootOf(typeof(Truck), types.Records.Json));
    }

    [Theory]
    [InlineData(typeof(Box<Tool>), "Add [RedisName(\"band-saw\")] to BandSaw")]
    [InlineData(typeof(Box<Either<string, BandSaw>>), "Add [RedisName(\"band-saw\")] to BandSaw")]
    [InlineData(typeof(Box<Either<int, long>>), "same kind of JSON. Wrap Int32 in a record")]
    [InlineData(typeof(Box<Either<string, Guid>>), "same kind of JSON. Wrap String in a record")]
    [InlineData(typeof(Box<Either<Card, Dictionary<string, int>>>), "same kind of JSON")]
    [InlineData(typeof(Box<Either<OldColour, NewColour>>), "both have the name 'colour'")]
    [InlineData(typeof(Box<Either<int, object>>), "Declare its real type")]
    public void Choice_that_json_cannot_restore_is_refused_with_its_remedy(Type type, string remedy)
    {
        var refusal = Assert.Throws<InvalidOperationException>(() => new Schema(type, TypesOf<Card>().Records.Json));

        Assert.Contains(remedy, refusal.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void Number_that_would_come_back_as_the_text_case_is_refused()
    {
        var json = TypesOf<Card>(json => json.NumberHandling = JsonNumberHandling.WriteAsString).Records.Json;
        var schema = new Schema(typeof(Box<Size>), json);

        var refusal = Assert.Throws<InvalidOperationException>(() => schema.SerializeChecked(new Box<Size>(1)));

        Assert.Contains("would not restore this Int32", refusal.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void Cycle_through_a_union_throws_instead_of_overflowing_the_stack()
    {
        var link = new Link(true);
        link.Next = link;

        Assert.Throws<JsonException>(() => SchemaOf<Link>().SerializeChecked(link));
    }

    [Fact]
    public void Event_with_a_new_case_waits_for_an_instance_that_knows_it()
    {
        AssertWaits<Box<Either<Card, int>>, Box<Payment>>(new(new Voucher("a")));
        AssertWaits<Box<Either<Card, int>?>, Box<Payment?>>(new(new Payment(new Voucher("a"))));
        AssertWaits<Box<Either<Card, int>>, Box<Size>>(new("large"));
        AssertWaits<Box<Either<int, OldColour>>, Box<Either<int, NewColour>>>(new(NewColour.Green));
    }

    [Fact]
    public void Class_without_derived_classes_does_not_read_a_derived_event_whatever_its_discriminator_is_called()
    {
        AssertWaits<Card, Note>(new SignedNote("a", "ann"));

        Assert.Equal(new Card("a"), EventOf<Card>().Decode(Encode(new Note("a"))));
        Assert.Equal(new SignedNote("a", "ann"), EventOf<Note>().Decode(Encode<Note>(new SignedNote("a", "ann"))));
    }

    [Theory]
    [InlineData("null", "must not be null")]
    [InlineData("""{"id":"a"}""", "needs the property '$type'")]
    [InlineData("""{"id":null,"$type":"card"}""", "$.value.id must not be null")]
    public void Entry_of_another_program_is_checked_inside_a_union(string json, string fault)
    {
        var failure = Assert.Throws<StreamDecodeException>(() => EventOf<Box<Payment>>().Decode([new("value", json)]));

        Assert.Contains(fault, failure.Message, StringComparison.Ordinal);
        Assert.Null(failure.UnknownFormat);
    }

    [Fact]
    public void Outline_and_immutability_follow_the_cases()
    {
        var schema = SchemaOf<Box<Either<Card, int>>>();

        Assert.Equal(["$.value<card>.id (string)", "$.value<(number)> (integer)"], JsonOutline.Of(schema.Json));
        Assert.True(schema.IsUnchangedByJson);
        Assert.False(SchemaOf<Box<Mixed>>().IsUnchangedByJson);
    }

    private static void AssertStored<T>(T value, string json)
    {
        var schema = SchemaOf<Box<T>>();

        var stored = schema.SerializeChecked(new Box<T>(value));

        Assert.Equal($$"""{"value":{{json}}}""", Encoding.UTF8.GetString(stored));
        Assert.Equal(new Box<T>(value), schema.Deserialize(stored));
    }

    private static void AssertWaits<TOld, TNew>(TNew published)
        where TOld : class
        where TNew : class
    {
        var fields = Encode(published);

        var format = Assert.Throws<StreamDecodeException>(() => EventOf<TOld>().Decode(fields)).UnknownFormat;

        Assert.NotNull(format);
        Assert.False(EventOf<TOld>().CanRead(EventFormat.Parse(format.Key)));
        Assert.True(EventOf<TNew>().CanRead(EventFormat.Parse(format.Key)));
    }

    private static NameValueEntry[] Encode<T>(T published)
        where T : class
    {
        var values = EventOf<T>().Encode(published, "id", DateTimeOffset.UnixEpoch, headers: null, span: null);
        return [.. values.Chunk(2).Select(pair => new NameValueEntry(pair[0], pair[1]))];
    }

    private static Schema SchemaOf<T>() => new(typeof(T), TypesOf<Card>().Records.Json);

    private static EventType EventOf<T>()
        where T : class
        => TypesOf<T>().Events.Of(typeof(T));

    private static DeploymentTypes TypesOf<TEvent>(Action<JsonSerializerOptions>? configure = null)
        where TEvent : class
    {
        var options = new RedisCoordinationOptions();
        options.Events[typeof(TEvent)] = new EventOptions<TEvent> { Name = "event", AcceptsPlainEntries = true };
        configure?.Invoke(options.SerializerOptions);
        options.Complete();
        return new DeploymentTypes(options);
    }

    [RedisName("colour")]
    private enum OldColour
    {
        Red,
    }

    [RedisName("colour")]
    private enum NewColour
    {
        Red,
        Green,
    }

    private sealed record Box<T>(T Value);

    private union Either<TFirst, TSecond>(TFirst, TSecond);

    private union Thread(string, Reply, List<Thread>);

    [RedisName("reply")]
    private sealed record Reply(Thread Quoted);

    private union Mixed(bool, OldColour, Link, List<Size>);

    [JsonUnion(TypeClassifier = typeof(JsonUnionTypeStructuralClassifier))]
    private union Classified(Card, Bike);

    [RedisName("link")]
    private sealed record Link(Mixed Next)
    {
        public Mixed Next { get; set; } = Next;
    }

    private closed record Result<T>;

    [RedisName("ok")]
    private sealed record Ok<T>(T Value) : Result<T>;

    [RedisName("figure")]
    [JsonPolymorphic(InferClosedTypePolymorphism = true)]
    private closed record Figure;

    [RedisName("Circle")]
    private sealed record Disc(int Radius) : Figure;

    private closed record Tool;

    private sealed record BandSaw : Tool;

    [JsonPolymorphic(TypeDiscriminatorPropertyName = "kind")]
    [JsonDerivedType(typeof(SignedNote), "signed")]
    private record Note(string Id);

    private sealed record SignedNote(string Id, string Author) : Note(Id);
}
