using AspireRedis.Coordination.Tests.Features.Releases.Support;
using AspireRedis.Harness;
using AspireRedis.Testing;
using Microsoft.Extensions.Hosting;

// These tests need classes without a name.
#pragma warning disable AR0001

namespace AspireRedis.Coordination.Tests.Commits.Serialization;

[Trait("Speed", "Fast")]
public sealed class MemoryRedisNameTests : RedisNameCases
{
    private readonly InMemoryRedis _redis = new(TimeProvider.System);

    protected override void Connect(HostApplicationBuilder builder) => builder.Services.UseInMemoryRedis(_redis);
}

[Trait("Speed", "Fast")]
public sealed class ServerRedisNameTests(RedisFixture servers) : RedisNameCases, IClassFixture<RedisFixture>
{
    public override async ValueTask InitializeAsync()
    {
        ConnectionString = servers.ConnectionString;
        await servers.FlushAsync();
    }
}

public abstract class RedisNameCases : ReleaseHosts
{
    // Version 0.3.0 has derived this name from the class.
    private const string Line = """[RedisName("http-order2-placed")]""";

    private static readonly Dictionary<string, Action<RedisCoordinationBuilder>> s_declarations = new()
    {
        ["record"] = redis => redis.Record<HTTPOrder2Placed>(_ => { }),
        ["event"] = redis => redis.ConfigureEvent<HTTPOrder2Placed>(events => events.Stream = "orders"),
        ["handler"] = redis => redis.AddHandler<HTTPOrder2Placed, Idle>("orders"),
        ["fold"] = redis => redis.Record<Box>(box => box.StartsWith<HTTPOrder2Placed>(_ => new Box(HasArrived: false))),
        ["row"] = redis => AddBoxes(redis).Record<HTTPOrder2Placed>(
            row => row.Projects<Box>(new HTTPOrder2Placed(), box => box.On<Sent>((same, _) => same))),
        ["saga"] = redis => redis.AddSaga<HTTPOrder2Placed>(),
        ["signal"] = redis => redis.AddSaga<Chair>(saga => saga.WaitFor<HTTPOrder2Placed>("order", TimeSpan.FromDays(1))),
    };

    private static readonly Dictionary<string, Action<IRedisTransaction>> s_uses = new()
    {
        ["record"] = tx => tx.Set("7", new HTTPOrder2Placed()),
        ["event"] = tx => tx.Publish(new HTTPOrder2Placed()),
        ["timer"] = tx => tx.Schedule(new HTTPOrder2Placed(), TimeSpan.FromDays(1)),
        ["message"] = tx => tx.Broadcast(new HTTPOrder2Placed()),
    };

    public static TheoryData<string> Declarations => [.. s_declarations.Keys];

    public static TheoryData<string> Uses => [.. s_uses.Keys];

    [Theory]
    [MemberData(nameof(Declarations))]
    public async Task Declaration_without_a_name_stops_the_start_with_the_line_to_add(string kind)
    {
        var error = await Assert.ThrowsAsync<InvalidOperationException>(() => StartAsync(s_declarations[kind]));

        Assert.Contains(Line, error.Message, StringComparison.Ordinal);
    }

    [Theory]
    [MemberData(nameof(Uses))]
    public async Task First_use_without_a_name_throws_and_writes_nothing(string kind)
    {
        var store = await StoreAsync();

        var error = await Assert.ThrowsAsync<InvalidOperationException>(() => store.WriteAsync(tx =>
        {
            tx.Set("7", new Chair("Ann"));
            s_uses[kind](tx);
        }));

        Assert.Contains(Line, error.Message, StringComparison.Ordinal);
        Assert.Null(await store.GetAsync<Chair>("7"));
    }

    [Fact]
    public async Task Renamed_class_finds_the_records_of_its_name()
    {
        await (await StoreAsync()).WriteAsync(tx => tx.Set("7", new Chair("Ann")));

        var next = await StoreAsync();
        await next.TransactAsync(async tx => tx.Set("8", (await tx.GetAsync<Stool>("7"))!));

        Assert.Equal(new Chair("Ann"), await Store.GetAsync<Chair>("8"));
    }

    [Fact]
    public async Task Option_wins_over_the_attribute_and_needs_none()
    {
        var named = await StoreAsync(redis => redis.Record<Chair>(record => record.Name("bench")));
        await named.WriteAsync(tx => tx.Set("7", new Chair("Ann")));

        var other = await StoreAsync(redis => redis.Record<HTTPOrder2Placed>(record => record.Name("bench")));

        Assert.Equal(new HTTPOrder2Placed("Ann"), await other.GetAsync<HTTPOrder2Placed>("7"));
        Assert.Null(await other.GetAsync<Stool>("7"));
    }

    [RedisName("chair")]
    private sealed record Chair(string Holder);

    [RedisName("chair")]
    private sealed record Stool(string Holder);

    private sealed record HTTPOrder2Placed(string Holder = "");

    private sealed class Idle : IEventHandler<HTTPOrder2Placed>
    {
        public Task HandleAsync(HTTPOrder2Placed message, EventContext context, CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
