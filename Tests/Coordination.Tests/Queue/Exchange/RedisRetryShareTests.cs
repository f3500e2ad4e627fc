using AspireRedis.Harness;
using Microsoft.Extensions.Hosting;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Queue.Exchange;

public sealed class RedisRetryShareTests(RedisFixture redis) : RetryShareCases, IClassFixture<RedisFixture>
{
    private static readonly RedisKey[] s_keys = StreamKeys.QueueOf($"{Stream}:{{default}}", "bank");
    private static readonly RedisKey s_delayed = s_keys[4];

    private IDatabase Database => Get<RedisDeployment>().Database;

    [Fact]
    public async Task Deleted_backlog_of_a_tenant_with_retries_leaves_no_key_behind()
    {
        await StartGroupAsync(events => events.FairnessKey = credited => credited.AccountId, group => group.BatchSize = 1);
        await QueueRetriesAsync(5, "ann");
        await PublishAsync(FirstNew, 1, "ann");
        var isPaused = false;
        OnEvent = async (_, _, token) =>
        {
            await Groups.PauseKeyAsync(Stream, "bank", "ann", token);
            isPaused = true;
        };
        await Groups.ResumeAsync(Stream, "bank");
        await Eventually.TrueAsync(() => Volatile.Read(ref isPaused), "the new event has started, so a retry is next");

        await Groups.DeleteBacklogAsync(Stream, "bank", "ann");

        await Eventually.TrueAsync(async () => await Database.KeyExistsAsync(s_keys[2..14]) == 0, "the queue has no keys");
    }

    public override async ValueTask InitializeAsync() => await redis.FlushAsync();

    protected override void Connect(HostApplicationBuilder builder)
        => builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;

    protected override Task WaitForDelayedAsync(int count)
        => Eventually.TrueAsync(async () => await Database.SortedSetLengthAsync(s_delayed) == count, "all retries are delayed");

    // A weight of 0 sets each due time to 0.
    protected override Task MakeRetriesDueAsync()
        => Database.SortedSetCombineAndStoreAsync(SetOperation.Union, s_delayed, [s_delayed], [0]);
}
