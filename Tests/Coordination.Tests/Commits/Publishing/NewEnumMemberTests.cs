using System.Text.Json;
using System.Text.Json.Serialization;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Commits.Publishing;

/// <summary>Tests which unreadable events wait for a newer instance, and which are malformed.</summary>
[Trait("Speed", "Fast")]
public sealed class NewEnumMemberTests
{
    [Flags]
    private enum Old
    {
        Van = 1,
    }

    [Flags]
    private enum New
    {
        Van = 1,
        CargoDrone = 2,
    }

    [Fact]
    public void New_member_waits_wherever_the_event_contains_it()
    {
        AssertWaits<Holder<Old>, Holder<New>>(new(New.CargoDrone));
        AssertWaits<Holder<Old?>, Holder<New?>>(new(New.CargoDrone));
        AssertWaits<Holder<Old>, Holder<New>>(new(New.Van | New.CargoDrone));
        AssertWaits<Holder<Holder<Old>[]>, Holder<Holder<New>[]>>(new([new(New.Van), new(New.CargoDrone)]));
        AssertWaits<Holder<Dictionary<Old, int>>, Holder<Dictionary<New, int>>>(new(new() { [New.CargoDrone] = 1 }));
    }

    [Fact]
    public void New_member_waits_if_its_property_has_a_converter()
    {
        AssertWaits<Converted<Old>, Converted<New>>(new(New.CargoDrone));
        AssertWaits<Converted<Old?>, Converted<New?>>(new(New.CargoDrone));
    }

    [Fact]
    public void New_member_waits_if_another_enum_of_the_event_already_has_its_name()
        => AssertWaits<Pair<Vehicle, Old>, Pair<Vehicle, New>>(new(Vehicle.CargoDrone, New.CargoDrone));

    [Fact]
    public void Value_of_the_wrong_type_is_malformed()
    {
        AssertMalformed<Holder<Old>, Holder<bool>>(new(true));
        AssertMalformed<Holder<Old>, Holder<double>>(new(1.5));
        AssertMalformed<Holder<Old>, Holder<int[]>>(new([1]));
        AssertMalformed<Holder<Old>, Holder<Holder<New>>>(new(new(New.CargoDrone)));
        AssertMalformed<Pair<int, Old>, Pair<string, Old>>(new("many", Old.Van));
        AssertMalformed<Holder<Pair<int, Old>>, Holder<Pair<string, Old>>>(new(new("many", Old.Van)));
    }

    [Fact]
    public void Unknown_name_in_a_plain_entry_is_malformed()
    {
        var failure = Assert.Throws<StreamDecodeException>(() => TypeOf<Holder<Old>>().Decode([new("value", "CargoDrone")]));

        Assert.Null(failure.UnknownFormat);
    }

    private static void AssertWaits<TOld, TNew>(TNew published)
        where TOld : class
        where TNew : class
    {
        var format = FailureOf<TOld, TNew>(published).UnknownFormat;

        Assert.NotNull(format);
        var stored = EventFormat.Parse(format.Key);
        Assert.False(TypeOf<TOld>().CanRead(stored));
        Assert.True(TypeOf<TNew>().CanRead(stored));
    }

    private static void AssertMalformed<TRead, TPublished>(TPublished published)
        where TRead : class
        where TPublished : class
        => Assert.Null(FailureOf<TRead, TPublished>(published).UnknownFormat);

    private static StreamDecodeException FailureOf<TRead, TPublished>(TPublished published)
        where TRead : class
        where TPublished : class
    {
        var values = TypeOf<TPublished>().Encode(published, "id", DateTimeOffset.UnixEpoch, headers: null, span: null);
        var fields = values.Chunk(2).Select(pair => new NameValueEntry(pair[0], pair[1])).ToArray();
        return Assert.Throws<StreamDecodeException>(() => TypeOf<TRead>().Decode(fields));
    }

    private static EventType TypeOf<T>()
        where T : class
    {
        var options = new RedisCoordinationOptions();
        options.Events[typeof(T)] = new EventOptions<T> { Name = "shipped", AcceptsPlainEntries = true };
        options.Complete();
        return new DeploymentTypes(options).Events.Of(typeof(T));
    }

    private enum Vehicle
    {
        CargoDrone,
    }

    private sealed record Holder<T>(T Value);

    private sealed record Pair<TFirst, TSecond>(TFirst First, TSecond Second);

    private sealed record Converted<T>([property: JsonConverter(typeof(KebabCase))] T Value);

    private sealed class KebabCase() : JsonStringEnumConverter(JsonNamingPolicy.KebabCaseLower);
}
