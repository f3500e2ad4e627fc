using System.Text;
using AspireRedis.Coordination.Tests.Features.Releases.Support;
using AspireRedis.Harness;
using AspireRedis.Testing;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Features.Releases;

[Trait("Speed", "Fast")]
public sealed class MemoryIndexRollbackTests : IndexRollbackCases
{
    private readonly InMemoryRedis _redis = new(TimeProvider.System);

    protected override void Connect(HostApplicationBuilder builder)
    {
        base.Connect(builder);
        builder.Services.UseInMemoryRedis(_redis);
    }
}

public sealed class RedisIndexRollbackTests(RedisFixture servers) : IndexRollbackCases, IClassFixture<RedisFixture>
{
    public override async ValueTask InitializeAsync()
    {
        ConnectionString = servers.ConnectionString;
        await servers.FlushAsync();
    }

    [Fact]
    public async Task Rollback_is_refused_only_after_the_first_query()
    {
        await RunAsync(1, workAsync: host => JoinAsync(host, "ann"));
        await RunAsync(2, AddIndex, MigrateAndCheckAsync);
        await RunAsync(1, workAsync: host => JoinAsync(host, "bob"));

        await RunAsync(2, AddIndex, async host =>
        {
            await MigrateAndCheckAsync(host);
            Assert.Equal(2, await CountAsync(host));
            await host.CheckRecordsAsync();
        });

        Assert.Contains("does not declare the index by-year", await RefuseAsync(1), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Index_that_returns_after_a_rollback_is_refused_with_another_function()
    {
        await RunAsync(1, workAsync: host => JoinAsync(host, "ann"));
        await RunAsync(2, AddIndex, MigrateAndCheckAsync);
        await RunAsync(1, workAsync: host => JoinAsync(host, "bob"));
        var changed = new RecordIndex<Member, int>("by-year", member => member.Joined + 1);

        var difference = await RefuseAsync(3, redis => redis.Record<Member>(record => record.Index(changed)));

        Assert.Contains("Give the index a new name", difference, StringComparison.Ordinal);
    }

    private static async Task MigrateAndCheckAsync(IHost host)
    {
        await host.Store().MigrateAsync<Member>();
        await host.Services.SkipWaitForReportsAsync();
        await host.CheckRecordsAsync();
    }
}

/// <summary>Tests that a new index which is not unique tolerates older writers, and still never answers with missing records.</summary>
public abstract class IndexRollbackCases : ReleaseHosts
{
    private const int Year = 2020;

    private static readonly RecordIndex<Member, int> s_byYear = new("by-year", member => member.Joined);

    [Fact]
    public async Task Index_is_migrated_again_after_older_code_has_written()
    {
        var old = await DeployWriterAsync("ann", "bob");
        var next = await DeployAsync(2, AddIndex);
        await next.Store().MigrateAsync<Member>();

        await JoinAsync(old, "ann", "cem");

        await Assert.ThrowsAsync<InvalidOperationException>(() => CountAsync(next));
        await next.Store().MigrateAsync<Member>();
        Assert.Equal(3, await CountAsync(next));
    }

    [Fact]
    public async Task Write_of_older_code_during_the_scan_makes_the_scan_begin_again()
    {
        string[] ids = [.. Enumerable.Range(0, 300).Select(number => $"{number}")];
        var old = await DeployWriterAsync(ids);
        var next = await DeployAsync(2, AddIndex);
        var migration = next.Store().MigrationOf<Member>();
        await migration.ContinueAsync(TimeSpan.Zero, default);
        Assert.InRange((await migration.ReadProgressAsync(default))!.CheckedRecords, 1, ids.Length - 1);

        await JoinAsync(old, ids);
        await next.Store().MigrateAsync<Member>();

        Assert.Equal(ids.Length, await CountAsync(next));
    }

    [Fact]
    public async Task Scan_that_older_code_has_spoiled_does_not_complete_the_index()
    {
        var old = await DeployWriterAsync([.. Enumerable.Range(0, 300).Select(number => $"{number}")]);
        var store = (RedisStore)(await DeployAsync(2, AddIndex)).Store();
        await store.MigrationOf<Member>().ContinueAsync(TimeSpan.Zero, default);
        var scanId = (await store.MigrationOf<Member>().ReadProgressAsync(default))!.ScanId;
        var before = await EndScanAsync();

        await JoinAsync(old, "new");

        // Version 0.3 of the library parses these texts too.
        Assert.Equal("index by-year:value=Provisional", before);
        Assert.Equal($"scan {scanId} index by-year:value=Used,index by-year:value=Used", await EndScanAsync());

        async Task<string> EndScanAsync()
        {
            var catalog = Assert.Single(await store.ReadCatalogsAsync(store.Records.Of<Member>(), default));
            return Encoding.UTF8.GetString(catalog.EndScan(scanId).AdvanceTo(ChangeStage.Finished));
        }
    }

    [Fact]
    public async Task Query_does_not_lock_out_an_older_instance_that_still_runs()
    {
        var old = await DeployWriterAsync("ann");
        var next = await DeployAsync(2, AddIndex);
        await next.Store().MigrateAsync<Member>();
        Assert.Equal(1, await CountAsync(next));
        await next.Services.SkipWaitForReportsAsync();
        await next.CheckRecordsAsync();

        await JoinAsync(old, "bob");

        await Assert.ThrowsAsync<InvalidOperationException>(() => CountAsync(next));
    }

    protected static void AddIndex(RedisCoordinationBuilder redis) => redis.Record<Member>(record => record.Index(s_byYear));

    protected static Task<long> CountAsync(IHost host) => host.Store().Query(s_byYear, Year).CountAsync();

    protected static Task JoinAsync(IHost host, params string[] ids)
        => host.Store().WriteAsync(tx => Array.ForEach(ids, id => tx.Set(id, new Member(id, Year))));

    /// <summary>Starts an instance without the index. The migration's job waits for it, so that only the test migrates.</summary>
    private async Task<IHost> DeployWriterAsync(params string[] ids)
    {
        var host = await DeployAsync(1);
        await JoinAsync(host, ids);
        await host.Services.SkipWaitForReportsAsync();
        return host;
    }
}
