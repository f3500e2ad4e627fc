using System.Collections.Concurrent;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

/// <summary>Complements <see cref="HandlerCases"/> with the cases that need real time to pass.</summary>
public abstract class HandlerTimingCases(IRedisFixture redis) : HandlerTestBase(redis)
{
    [Fact]
    public async Task Timer_name_can_be_reused_to_reschedule_replace_or_cancel_a_timer()
    {
        await using var host = await StartAsync(new Script(
            (_, credited, context) => context.CommitAsync(tx => tx.CreditAsync("a", credited.Amount))));
        await host.Store.WriteAsync(tx => tx.Schedule(new Credited("a", 1000), TimeSpan.FromHours(1), "reminder"));
        await host.Store.WriteAsync(tx =>
        {
            tx.Schedule(new Credited("a", 100), TimeSpan.Zero, "cancelled");
            tx.CancelScheduled<Credited>("cancelled");
        });

        for (var round = 1; round <= 3; round++)
        {
            await host.Store.WriteAsync(tx => tx.Schedule(new Credited("a"), TimeSpan.FromMilliseconds(10), "reminder"));
            await Eventually.TrueAsync(async () => await host.Store.BalanceAsync("a") == round, $"reminder {round} has its effect");
        }

        Assert.Equal(0, await host.Database.KeyExistsAsync([$"{Stream}:schedule", $"{Stream}:scheduled"]));
    }

    [Fact]
    public async Task Old_service_version_leaves_events_of_a_new_type_for_the_newer_version()
    {
        ConcurrentQueue<string> handled = [];
        var script = new Script((_, _, context) => Task.Run(() => handled.Enqueue($"{context.Group} credited")))
        {
            Audit = context => handled.Enqueue($"{context.Group} audited"),
        };
        await (await StartAsync(script, more: app => Shared(app).AddHandler<Audited, Handler>("g"))).DisposeAsync();
        await using (var old = await StartAsync(
            script, more: app => Shared(app).AddHandler<Credited, Handler>("credits", group => group.Skip<Audited>())))
        {
            await old.Events.PublishAsync(new Audited("new"));
            await old.Events.PublishAsync(new Credited("a"));
            await Eventually.TrueAsync(async () => handled.Count == 2 && await old.Database.PendingAsync(Stream, "credits") == 0,
                "the group without a handler for the new type skips it");
        }

        await using var upgraded = await StartAsync(
            script, more: app => Shared(app).AddHandler<Audited, Handler>("g", group => group.MinIdle = TimeSpan.FromMilliseconds(300)));

        await UntilHandledAsync(upgraded, () => handled.Count == 3);
        Assert.Equal(["credits credited", "g audited", "g credited"], handled.Order());

        RedisCoordinationBuilder Shared(RedisCoordinationBuilder app) => app
            .ConfigureEvent<Credited>(events => events.Stream = $"events:{_name}")
            .ConfigureEvent<Audited>(events => events.Stream = $"events:{_name}");
    }
}

public sealed class HandlerTimingTests(RedisFixture redis)
    : HandlerTimingCases(redis), IClassFixture<RedisFixture>;

[Collection(SharedClusterCollection.Name)]
public sealed class ClusterHandlerTimingTests(ClusterFixture redis) : HandlerTimingCases(redis);

[Collection(SharedSentinelsCollection.Name)]
[Trait("Speed", "Long")]
public sealed class SentinelHandlerTimingTests(SentinelFixture redis) : HandlerTimingCases(redis);
