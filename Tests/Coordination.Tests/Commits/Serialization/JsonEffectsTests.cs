using System.Collections.Immutable;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;

namespace AspireRedis.Coordination.Tests.Commits.Serialization;

/// <summary>Tests for which states a replay may skip the JSON between events.</summary>
[Trait("Speed", "Fast")]
public sealed class JsonEffectsTests
{
    private static readonly JsonSerializerOptions s_json = StoredJson.From(JsonSerializerOptions.Web);

    [Theory]
    [InlineData(typeof(Account))]
    [InlineData(typeof(Box<IReadOnlyList<Account>>))]
    [InlineData(typeof(Box<ImmutableDictionary<string, DayOfWeek?>>))]
    [InlineData(typeof(Computed))]
    public void Immutable_type_with_plain_members_is_unchanged(Type type) => Assert.True(new Schema(type, s_json).IsUnchangedByJson);

    [Theory]
    [InlineData(typeof(Box<List<int>>))]
    [InlineData(typeof(Box<IEnumerable<int>>))]
    [InlineData(typeof(Box<IReadOnlyList<Ignoring>>))]
    [InlineData(typeof(Box<Rounded>))]
    [InlineData(typeof(Box<IReadOnlyDictionary<Rounded, int>>))]
    [InlineData(typeof(Box<Reading>))]
    [InlineData(typeof(Box<Writing>))]
    public void Type_may_change_if_it_is_mutable_or_has_an_unstored_member_a_converter_or_a_callback(Type type)
        => Assert.False(new Schema(type, s_json).IsUnchangedByJson);

    [Fact]
    public void Type_may_change_if_a_modifier_gives_it_a_callback()
    {
        var resolver = new DefaultJsonTypeInfoResolver().WithAddedModifier(info =>
        {
            if (info.Type == typeof(Account))
            {
                info.OnDeserialized = _ => { };
            }
        });
        var json = StoredJson.From(new JsonSerializerOptions { TypeInfoResolver = resolver });

        Assert.False(new Schema(typeof(Account), json).IsUnchangedByJson);
    }

    public sealed record Box<T>(T Value);

    public record Computed(int Count)
    {
        [JsonIgnore]
        public bool IsEmpty => Count == 0;
    }

    public sealed record Ignoring(int Count)
    {
        [JsonIgnore]
        public int Cached { get; init; }
    }

    public sealed record Reading(int Count) : IJsonOnDeserialized
    {
        void IJsonOnDeserialized.OnDeserialized() => ArgumentOutOfRangeException.ThrowIfNegative(Count);
    }

    public sealed record Writing(int Count) : IJsonOnSerializing
    {
        void IJsonOnSerializing.OnSerializing() => ArgumentOutOfRangeException.ThrowIfNegative(Count);
    }

    [JsonConverter(typeof(RoundingConverter))]
    public sealed record Rounded(decimal Value);

    public sealed class RoundingConverter : JsonConverter<Rounded>
    {
        public override Rounded Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options)
            => new(reader.GetDecimal());

        public override void Write(Utf8JsonWriter writer, Rounded value, JsonSerializerOptions options)
            => writer.WriteNumberValue(Math.Round(value.Value));
    }
}
