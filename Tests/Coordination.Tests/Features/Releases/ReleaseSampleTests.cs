using System.Globalization;
using System.Text.RegularExpressions;
using AspireRedis.Coordination.Tests.Features.Releases.Support;
using AspireRedis.Harness;
using AspireRedis.Puppet.Limits;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Features.Releases;

/// <summary>Tests what the sample of the release check costs, and what it still finds.</summary>
public sealed partial class ReleaseSampleTests(RedisFixture servers, ITestOutputHelper output) : ReleaseHosts, IClassFixture<RedisFixture>
{
    public override async ValueTask InitializeAsync()
    {
        ConnectionString = $"asyncTimeout=15000,{servers.ConnectionString}";
        await servers.FlushAsync();
    }

    [Fact]
    public async Task Ordered_index_supplies_the_sample_of_a_user_that_may_not_scan()
    {
        ConnectionString += $",{await servers.Redis.AddUserAsync(new RedisAccessRules("cinema").Records("member"))}";
        await RunAsync(1, SortBy(member => member.Joined), host => host.Store().WriteAsync(tx => tx.Set("ann", new Member("ann", 1, 2))));

        var difference = await RefuseAsync(2, SortBy(member => member.Seen));

        Assert.StartsWith("The index 'all' now places stored records of 'member' differently", difference, StringComparison.Ordinal);

        static Action<RedisCoordinationBuilder> SortBy(Func<Member, int?> key)
            => redis => redis.Record<Member>(record => record.Index(new OrderedIndex<Member, int>("all", key)));
    }

    [Fact]
    public async Task Lack_of_memory_in_an_index_function_fails_the_start()
    {
        await RunAsync(1, IndexBy(member => member.Email), host => host.Store().WriteAsync(tx => tx.Set("ann", new Member("ann"))));

        var failure = await Assert.ThrowsAsync<InsufficientMemoryException>(
            () => DeployAsync(2, IndexBy(_ => throw new InsufficientMemoryException())));

        Assert.Contains("ran out of memory while it read records of 'member'", failure.Message, StringComparison.Ordinal);

        static Action<RedisCoordinationBuilder> IndexBy(Func<Member, string> value)
            => redis => redis.Record<Member>(record => record.Index(new RecordIndex<Member, string>("by-email", value)));
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Build_with_200_types_beside_a_million_keys_names_each_broken_type_with_at_most_1000_scans()
    {
        const int Types = 200;
        const string Fill = "for i = 1, 100000 do redis.call('SET', 'cache:' .. ARGV[1] .. ':' .. i, '') end";
        await RunAsync(1, Documents(Types, DocumentRelease.First), host => ManyDocuments.WriteAsync(host.Store(), Types, 5, bytes: 100));
        for (var part = 0; part < 10; part++)
        {
            await servers.Redis.OnEachPrimaryAsync("EVAL", Fill, "0", $"{part}");
        }

        await servers.Redis.OnEachPrimaryAsync("CONFIG", "RESETSTAT");
        await RunAsync(2, Documents(Types, DocumentRelease.First));
        var scans = ScanStatistics().Match($"{(await servers.Redis.OnEachPrimaryAsync("INFO", "commandstats"))[0]}");

        output.WriteLine(scans.Value);
        Assert.InRange(int.Parse(scans.Groups[1].Value, CultureInfo.InvariantCulture), 1, 1000);
        foreach (var broken in new[] { DocumentRelease.OtherIndex, DocumentRelease.OtherProperty })
        {
            var refusal = await Assert.ThrowsAsync<ReleaseRefusedException>(() => DeployAsync(3, Documents(Types, broken)));
            Assert.Equal(Types, refusal.Differences.Distinct().Count());
        }
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Changed_index_among_large_records_is_refused_with_a_heap_of_256_MB()
    {
        const int Types = 12;
        Service = ManyDocuments.Service;
        await RunAsync(1, Documents(Types, DocumentRelease.First), WriteAsync);

        var harmless = await StartWithSmallHeapAsync(DocumentRelease.AddedDefault);
        var broken = await StartWithSmallHeapAsync(DocumentRelease.OtherIndex);

        Assert.Contains("admitted with a heap of 256 MB", harmless, StringComparison.Ordinal);
        Assert.Contains("The sample of 'doc0' has ended early, because it has reached 16 MB", harmless, StringComparison.Ordinal);
        Assert.DoesNotContain("skipped", harmless, StringComparison.Ordinal);
        Assert.Contains($"refused for {Types} differences", broken, StringComparison.Ordinal);

        static Task WriteAsync(IHost host) => ManyDocuments.WriteAsync(host.Store(), Types, 16, bytes: 2_900_000);

        async Task<string> StartWithSmallHeapAsync(DocumentRelease release)
        {
            Dictionary<string, string?> environment = new() { ["DOTNET_GCHeapHardLimit"] = "0x10000000" };
            await using var puppet = ServiceProcess.StartDotNet(
                BuiltProject.Path("Tests/Puppet"), environment, ["documents", ConnectionString, $"{Types}", $"{release}"]);
            Assert.True(await puppet.WaitForExitAsync(TimeSpan.FromMinutes(2)) == 0, puppet.Output);
            return puppet.Output;
        }
    }

    private static Action<RedisCoordinationBuilder> Documents(int types, DocumentRelease release)
        => redis => ManyDocuments.Declare(redis, types, release);

    [GeneratedRegex(@"cmdstat_scan:calls=(\d+),usec=\d+")]
    private static partial Regex ScanStatistics();
}
