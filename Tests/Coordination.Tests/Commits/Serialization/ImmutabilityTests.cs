using System.Collections.Immutable;
using System.Text.Json;
using System.Text.Json.Serialization;

namespace AspireRedis.Coordination.Tests.Commits.Serialization;

[Trait("Speed", "Fast")]
public sealed class ImmutabilityTests
{
    [Theory]
    [InlineData(typeof(Box<(int, string, decimal?, Guid, DayOfWeek)>))]
    [InlineData(typeof(Box<(DateTimeOffset, DateOnly, TimeSpan, Uri, JsonElement)>))]
    [InlineData(typeof(Box<IReadOnlyList<Account>>))]
    [InlineData(typeof(Box<IReadOnlyDictionary<string, IEnumerable<int>>>))]
    [InlineData(typeof(Box<ImmutableArray<string>>))]
    [InlineData(typeof(Node))]
    [InlineData(typeof(Payment))]
    public void Type_is_immutable_if_none_of_its_parts_can_change(Type type)
        => Assert.True(Immutability.IsImmutable(JsonSerializerOptions.Default.GetTypeInfo(type)));

    [Theory]
    [InlineData(typeof(Counter))]
    [InlineData(typeof(DerivedCounter))]
    [InlineData(typeof(Box<int[]>))]
    [InlineData(typeof(Box<List<int>>))]
    [InlineData(typeof(Box<IList<int>>))]
    [InlineData(typeof(Box<object>))]
    [InlineData(typeof(Box<(int, Counter)?>))]
    [InlineData(typeof(Box<IReadOnlyList<Counter>>))]
    [InlineData(typeof(Box<ImmutableDictionary<string, List<int>>>))]
    [InlineData(typeof(Box<IShape>))]
    public void Type_is_mutable_if_one_of_its_parts_can_change(Type type)
        => Assert.False(Immutability.IsImmutable(JsonSerializerOptions.Default.GetTypeInfo(type)));

    [JsonDerivedType(typeof(Polygon), "polygon")]
    public interface IShape;

    public sealed record Polygon(List<int> Corners) : IShape;

    public sealed record Box<T>(T Value);

    public record Node(int Value, Node? Next);

    [JsonDerivedType(typeof(CardPayment), "card")]
    public abstract record Payment(decimal Amount);

    public sealed record CardPayment(decimal Amount) : Payment(Amount);

    public class Counter
    {
        public int Value { get; private set; }

        public void Add() => Value++;
    }

    public sealed class DerivedCounter : Counter;
}
