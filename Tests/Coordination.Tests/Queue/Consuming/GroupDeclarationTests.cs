using System.Text.Json.Serialization;
using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

/// <summary>Tests that startup fails if a required group or a skipped event is misconfigured.</summary>
[Trait("Speed", "Fast")]
public sealed class GroupDeclarationTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Theory]
    [InlineData("")]
    [InlineData(null)]
    [InlineData("two\nlines")]
    public async Task Required_group_needs_a_name(string? name)
    {
        var error = await Assert.ThrowsAsync<InvalidOperationException>(
            () => StartAsync(app => app.ConfigureEvent<Pet>(events => events.RequiredGroups.Add(name!))));

        Assert.Contains("RequiredGroups", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Derived_type_cannot_be_skipped()
    {
        var error = await Assert.ThrowsAsync<InvalidOperationException>(
            () => StartAsync(app => app.AddHandler<Pet, Handler>("vets", group => group.Skip<Cat>())));

        Assert.Contains("is stored as its base type", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void Skipped_event_needs_a_name() => Assert.Throws<ArgumentException>("eventName", () => new ConsumerGroupOptions().Skip(""));

    private async Task StartAsync(Action<RedisCoordinationBuilder> configure)
    {
        await using var host = await TestHost.StartAsync(redis.ConnectionString, configure);
    }

    [RedisName("pet")]
    [JsonDerivedType(typeof(Cat), "cat")]
    internal record Pet;

    internal sealed record Cat : Pet;

    private sealed class Handler : IEventHandler<Pet>
    {
        public Task HandleAsync(Pet message, EventContext context, CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
