using System.Collections.Concurrent;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Commits.Records;

public sealed class RedisLargeRecordTests(RedisFixture redis) : LargeRecordCases, IClassFixture<RedisFixture>
{
    private static readonly OrderedIndex<Document> s_all = new("all");

    public override async ValueTask InitializeAsync() => await redis.FlushAsync();

    [Fact]
    public async Task Migration_commits_only_a_few_large_records_at_once()
    {
        // The job waits for this instance, so only the test advances the migration.
        var old = await StartAsync();
        await old.Services.GetRequiredService<InstanceReporter>().ReportAsync(default);
        await StoreAsync(old, [.. Enumerable.Repeat(Megabyte / 2, 30)]);
        ConcurrentQueue<long> pendingBytes = [];
        long pending = 0;
        var current = await StartAsync(
            app => app.Record<Document>(record => record.Index(s_all)).Services.InterceptCommits(MeasureAsync));

        Assert.Empty(await current.Store().MigrateAsync<Document>());

        Assert.Equal(30, await current.Store().Query(s_all).CountAsync());
        Assert.InRange(pendingBytes.Max(), Megabyte / 2, 5 * Megabyte);

        async Task<CommitOutcome> MeasureAsync(Commit commit, IStorage storage)
        {
            pendingBytes.Enqueue(Interlocked.Add(ref pending, commit.ReadBytes));
            var outcome = await storage.CommitAsync(commit);
            Interlocked.Add(ref pending, -commit.ReadBytes);
            return outcome;
        }
    }

    protected override void Connect(HostApplicationBuilder builder)
        => builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;
}
