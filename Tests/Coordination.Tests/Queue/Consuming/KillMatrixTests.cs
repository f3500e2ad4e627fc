using System.Globalization;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using AspireRedis.Puppet.StreamWorkers;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

/// <summary>
/// Kills consumers and Redis servers at every step. No acknowledged event may be lost. State changes must happen exactly once, and emails
/// at least once.
/// </summary>
[Trait("Speed", "Long")]
public sealed class KillMatrixTests(KillMatrix matrix, RedisFixture redis) : IClassFixture<KillMatrix>, IClassFixture<RedisFixture>
{
    private const string State = "state";
    private const string Mail = "mail";
    private const int Lives = 3;
    private static readonly TimeSpan s_lifeBound = TimeSpan.FromSeconds(60);

    [Theory]
    [InlineData(State, CrashPoint.AfterRead, "consumer, after the read")]
    [InlineData(State, CrashPoint.InHandler, "consumer, in the handler before the effect")]
    [InlineData(State, CrashPoint.AfterEffect, "consumer, after the effect before the acknowledgement")]
    [InlineData(State, CrashPoint.AfterAcknowledgement, "consumer, after the acknowledgement")]
    [InlineData(Mail, CrashPoint.AfterRead, "consumer, after the read")]
    [InlineData(Mail, CrashPoint.InHandler, "consumer, in the handler before the effect")]
    [InlineData(Mail, CrashPoint.AfterEffect, "consumer, after the effect before the acknowledgement")]
    [InlineData(Mail, CrashPoint.AfterAcknowledgement, "consumer, after the acknowledgement")]
    public async Task No_event_is_lost_when_a_consumer_is_killed_at_any_step(
        string kind, CrashPoint point, string fault)
    {
        using var folder = new TemporaryDirectory();
        var mails = folder.Path;
        await using var log = await EventLog.ConnectAsync(redis.ConnectionString, $"{kind}:{point}", Durability.Memory);
        for (var life = 0; life < Lives; life++)
        {
            // Each process needs new events, because a previous process may have handled all events before it was killed.
            await log.AppendAsync(70);
            await using var worker = StartWorker(kind, redis.ConnectionString, log.Stream, mails, point, 10);
            Assert.Equal(PuppetProcess.KilledExitCode, await worker.WaitForExitAsync(s_lifeBound));
        }
        await using var last = StartWorker(kind, redis.ConnectionString, log.Stream, mails);
        await DoneAsync(log, kind);

        await CheckAsync(fault, Lives, log, kind, mails);
    }

    [Theory]
    [InlineData(State)]
    [InlineData(Mail)]
    public async Task No_event_is_lost_when_one_of_several_consumers_is_killed_at_random(string kind)
    {
        using var folder = new TemporaryDirectory();
        var mails = folder.Path;
        await using var log = await EventLog.ConnectAsync(redis.ConnectionString, $"{kind}:any-moment", Durability.Memory);
        await using var survivor = StartWorker(kind, redis.ConnectionString, log.Stream, mails);
        for (var life = 0; life < Lives; life++)
        {
            await using var killed = StartWorker(kind, redis.ConnectionString, log.Stream, mails);
            await Eventually.TrueAsync(
                async () =>
                {
                    // Before Redis 7.2, a consumer is listed only after it has read an entry.
                    await log.AppendAsync(1);
                    return await HasReadAsync(log, kind, killed);
                },
                "the consumer to be killed has read an event", s_lifeBound);
            await log.AppendAsync(300, atHalf: killed.Kill);
        }
        await DoneAsync(log, kind);

        await CheckAsync("consumer, one of two, at any moment", Lives, log, kind, mails);
    }

    [Fact]
    public async Task No_event_is_lost_when_a_server_with_an_append_only_file_is_killed()
    {
        const int Kills = 3;
        using var folder = new TemporaryDirectory();
        var mails = folder.Path;
        await using var servers = await OwnServers.StartAsync(new RedisTopologyOptions { Replicas = 0, Sentinels = 0,
            Persistence = RedisPersistence.AofAlways });
        await using var log = await EventLog.ConnectAsync(servers.ConnectionString, "events", Durability.Memory);
        await using var state = StartWorker(State, servers.ConnectionString, log.Stream, mails);
        await using var mailer = StartWorker(Mail, servers.ConnectionString, log.Stream, mails);
        for (var kill = 0; kill < Kills; kill++)
        {
            var restarted = Task.CompletedTask;
            await log.AppendAsync(300, atHalf: () =>
            {
                servers.Server.Kill();
                restarted = servers.Server.StartAsync();
            });
            await restarted;
        }
        await DoneAsync(log, State);
        await DoneAsync(log, Mail);

        await CheckAsync("Redis with AOF, and started again", Kills, log, State, mails);
        await CheckAsync("Redis with AOF, and started again", Kills, log, Mail, mails);
    }

    [Fact]
    public async Task No_event_is_lost_when_the_primary_is_killed_and_a_replica_is_promoted()
    {
        using var folder = new TemporaryDirectory();
        var mails = folder.Path;
        await using var servers = await OwnServers.StartAsync(new RedisTopologyOptions());
        await using var log = await EventLog.ConnectAsync(servers.ConnectionString, "events", Durability.Replica);
        await using var state = StartWorker(State, servers.ConnectionString, log.Stream, mails);
        await using var mailer = StartWorker(Mail, servers.ConnectionString, log.Stream, mails);

        await log.AppendAsync(600, atHalf: servers.Server.Kill);

        await servers.Redis.WaitForPrimaryOtherThanAsync(servers.Redis.Topology.Primary);
        await DoneAsync(log, State);
        await DoneAsync(log, Mail);
        await CheckAsync("the primary, and Sentinel promotes a replica", 1, log, State, mails);
        await CheckAsync("the primary, and Sentinel promotes a replica", 1, log, Mail, mails);
    }

    private static ServiceProcess StartWorker(
        string kind, string connectionString, string stream, string mails, CrashPoint point = CrashPoint.None, int nth = 1)
        => PuppetProcess.Start(
            "stream-worker", [kind, connectionString, stream, mails, point.ToString(),
            nth.ToString(CultureInfo.InvariantCulture)]);

    private static async Task<bool> HasReadAsync(EventLog log, string group, ServiceProcess worker)
        => (await log.Database.StreamConsumerInfoAsync(log.Stream, group))
            .Any(c => c.Name.Contains($"-{worker.ProcessId}-", StringComparison.Ordinal));

    /// <summary>Waits until the group has no unread or pending events.</summary>
    private static Task DoneAsync(EventLog log, string group)
        => Eventually.TrueAsync(
            // Does not use the group's lag, because its value may be wrong after a failover.
            async () => (await log.Database.StreamGroupInfoAsync(log.Stream))
                .Single(g => g.Name == group) is { PendingMessageCount: 0, LastDeliveredId: var read }
                && read == (await log.Database.StreamInfoAsync(log.Stream)).LastGeneratedId,
            $"the group {group} has handled all events", TimeSpan.FromSeconds(60));

    private async Task CheckAsync(string fault, int kills, EventLog log, string kind, string mails)
    {
        var outcome = kind == State
            ? Outcome.OfState(fault, kills, log, await log.CountsAsync())
            : Outcome.OfMails(fault, kills, log, Directory.GetFiles(mails).Select(f => Path.GetFileName(f)));
        matrix.Add(outcome);
        Assert.True(outcome.IsRight, outcome.ToString());
    }
}
