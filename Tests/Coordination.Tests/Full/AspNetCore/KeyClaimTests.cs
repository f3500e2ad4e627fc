using AspireRedis.Harness;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Coordination.Tests.Full.AspNetCore;

/// <summary>Tests idempotent requests on a primary with a replica.</summary>
public sealed class KeyClaimTests
{
    [Fact]
    public async Task README_endpoint_takes_three_round_trips_and_one_WAIT()
    {
        await using var own = await OwnServers.StartAsync(new() { Replicas = 1, Sentinels = 0 });
        using var proxy = new FaultyProxy(own.ConnectionString);
        var reads = new TaskCompletionSource();
        var commit = new TaskCompletionSource();
        await using var app = await StartAsync(proxy.ConnectionString, Eventually.DefaultBound, (string id, IIdempotentRequest request) =>
        {
            // While the proxy holds the replies, all commands that arrive belong to one round trip.
            proxy.HoldReplies(id == "counted" ? reads.Task : Task.CompletedTask);
            return request.CommitAsync(async tx =>
            {
                if (await tx.GetAsync<Account>(id) is not null)
                {
                    return Results.Conflict();
                }
                tx.Set(id, new Account());
                tx.Publish(new Credited(id));
                tx.Schedule(new Audited(id), TimeSpan.FromSeconds(10), key: id);
                proxy.HoldReplies(id == "counted" ? commit.Task : Task.CompletedTask);
                return Results.Ok();
            });
        });
        await Eventually.TrueAsync(async () => await app.PostAsync("/?id=first", "1") == "200 ", "the scripts and connections are ready");
        var commands = proxy.RecordCommands();

        var reply = app.PostAsync("/?id=counted", "2");

        await UntilSentAsync("commit, read");
        reads.SetResult();
        await UntilSentAsync("commit, read, commit, WAIT");
        commit.SetResult();
        Assert.Equal("200 ", await reply);
        Assert.Equal("commit, read, commit, WAIT", Sent());

        string Sent() => string.Join(", ", commands.SelectMany(Describe));

        Task UntilSentAsync(string expected) => Eventually.HoldsAsync(() => Task.Run(() => Assert.Equal(expected, Sent())), "all is sent");
    }

    [Fact]
    public async Task Duplicate_request_is_answered_only_after_the_stored_response_is_durable()
    {
        await using var own = await OwnServers.StartAsync(new() { Replicas = 1, Sentinels = 0 });
        var replica = own.Redis[own.Redis.Topology.Replicas[0]];
        await using var app = await StartAsync(own.ConnectionString, TimeSpan.FromMilliseconds(200), async (IIdempotentRequest request) =>
        {
            return await request.CommitAsync(async tx =>
            {
                var balance = await tx.CreditAsync("a");
                replica.Freeze();
                return balance;
            });
        });

        var simultaneous = await Task.WhenAll(app.PostAsync("/", "1"), app.PostAsync("/", "1"));
        var later = await app.PostAsync("/", "1");

        Assert.Equal(["500", "500", "500"], simultaneous.Append(later).Select(reply => reply[..3]));
        Assert.Equal(1, await app.Store.BalanceAsync("a"));
        replica.Thaw();
        await Eventually.TrueAsync(async () => await app.PostAsync("/", "1") == "200 1", "the response is replayed");
    }

    /// <summary>Names each key that a command reads. Ignores the commands with which the library monitors the server.</summary>
    private static IEnumerable<string> Describe(List<string> command)
    {
        var keys = command.FindAll(argument => argument.Contains("{default}", StringComparison.Ordinal));
        if (command.Contains(UserKeys.Reporters))
        {
            return [];
        }
        if (command[0] == "WAIT")
        {
            return ["WAIT"];
        }
        if (command[0].StartsWith("EVAL", StringComparison.Ordinal) && keys.Count > 0)
        {
            return [keys[0].Split(':')[0]];
        }
        return keys.Select(_ => "read");
    }

    private static Task<TestApp> StartAsync(string connectionString, TimeSpan acknowledgeTimeout, Delegate endpoint)
        => TestApp.StartAsync(connectionString, redis =>
        {
            redis.Configure(options => options.Durability = Durability.Replica);
            redis.Services.Configure<DurableWriterOptions>(options => options.AcknowledgeTimeout = acknowledgeTimeout);
        }, app => app.MapPost("/", endpoint).RequireIdempotencyKey());
}
