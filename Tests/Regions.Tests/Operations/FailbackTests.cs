using System.Text.Json;
using AspireRedis.Harness;

namespace AspireRedis.Regions.Tests.Operations;

/// <summary>Tests a region that was cut off, and returns with writes that were never replicated.</summary>
public sealed class FailbackTests : OwnRegionsTests
{
    [Theory]
    [InlineData(0)]
    [InlineData(100)]
    public async Task Failback_saves_deletions_in_a_private_file_even_if_the_backlog_overflowed(int kilobytes)
    {
        using var folder = new TemporaryDirectory();

        var result = await FailBackAsync(folder, async () =>
        {
            await InAAsync("CONFIG", "SET", "repl-backlog-size", "16kb");
            await InAAsync("DEL", RegionClient.List);
            for (var i = 0; i < kilobytes; i++)
            {
                await InAAsync("SET", $"note:{i}", new string('x', 1000));
            }
        });

        var commands = (await File.ReadAllLinesAsync(result.File))
            .Select(line => JsonElement.Parse(line).GetProperty("command").Deserialize<string[]>()!)
            .ToList();
        Assert.Contains(commands, command => command is ["DEL", RegionClient.List]);
        Assert.Equal(kilobytes, commands.Count(command => command[0] == "SET"));
        Assert.Equal(commands.Count(command => command[0] == "MULTI"), commands.Count(command => command[0] == "EXEC"));
        Assert.Empty(result.Missing);
        Assert.True(OperatingSystem.IsWindows() || File.GetUnixFileMode(result.File) == (UnixFileMode.UserRead | UnixFileMode.UserWrite));
    }

    [Fact]
    public async Task Failback_saves_the_snapshot_if_the_append_only_file_was_rewritten()
    {
        using var folder = new TemporaryDirectory();

        var result = await FailBackAsync(folder, async () =>
        {
            await InAAsync("CONFIG", "SET", "repl-backlog-size", "16kb");
            for (var i = 0; i < 100; i++)
            {
                await InAAsync("SET", "voucher", new string('x', 1000));
            }
            await InAAsync("BGREWRITEAOF");
            await Eventually.HoldsAsync(
                async () => Assert.Contains("aof_rewrite_in_progress:0", (string)(await InAAsync("INFO"))!, StringComparison.Ordinal),
                "the file is rewritten");
        });

        Assert.False(result.IsExact);
        Assert.Contains($"{result.File}.rdb", Assert.Single(result.Missing), StringComparison.Ordinal);
        Assert.Contains("voucher", await File.ReadAllTextAsync($"{result.File}.rdb"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task One_failback_is_enough_when_the_former_primary_loads_its_new_data_slowly()
    {
        using var folder = new TemporaryDirectory();

        await FailBackAsync(
            folder,
            () => InAAsync("SET", "voucher", "lost"),
            () => SlowDownFullSyncAsync(primary: First(B), replica: First(A)));

        Assert.Null(await InAAsync("GET", "voucher"));
        Assert.Equal(1L, await InAAsync("EXISTS", "note:99"));
    }

    private Task<object?> InAAsync(params object[] command) => Regions.ExecuteAsync(A, Regions[A].Topology.Primary, command);

    private async Task<RegionFailbackResult> FailBackAsync(
        TemporaryDirectory folder,
        Func<Task> whileCutOff,
        Func<Task>? beforeFailback = null)
    {
        var (_, inA, _) = await Regions.ActivateAsync();
        Regions.CutWayTo(A, true);
        await whileCutOff();
        Regions.CutFromWitnesses(true);
        var operation = await Regions.UntilLeaseExpiresAsync();
        await operation.PromoteAsync(B, acceptLoss: true);
        Regions.CutWayTo(A, false);
        Regions.CutFromWitnesses(false);
        await Eventually.TrueAsync(() => inA.Attention is not null, "the agent asks for a failback", TwoRegions.Bound);
        await (beforeFailback?.Invoke() ?? Task.CompletedTask);

        var result = await operation.FailbackAsync(A, Path.Combine(folder.Path, "lost.ndjson"));
        await Regions.UntilAttachedAsync(active: B, standby: A);
        return result;
    }
}
