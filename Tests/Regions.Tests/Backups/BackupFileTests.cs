using System.Diagnostics;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using AspireRedis.Tool;

namespace AspireRedis.Regions.Tests.Backups;

/// <summary>Tests backups and restores of one server. The Compose deployment runs the same script.</summary>
public sealed class BackupFileTests : IAsyncLifetime
{
    private readonly BackupTool _tool = new();
    private OwnServers _servers = null!;

    private RedisProcess Server => _servers.Server;

    public async ValueTask InitializeAsync()
        => _servers = await OwnServers.StartAsync(new() { Replicas = 0, Sentinels = 0, ServerSettings = ["appendfsync always"] });

    public async ValueTask DisposeAsync()
    {
        await _servers.DisposeAsync();
        _tool.Dispose();
    }

    [Fact]
    public async Task Restore_discards_permits_and_reports_and_sets_the_hold()
    {
        const long Expiry = 4_102_444_800_000;
        await RedisAsync("MSET", WritePermit.Key, "a 1", WritePermit.LastKey, "a 1", WritePermit.HandOverKey, "a 1");
        await RedisAsync("SADD", UserKeys.Reporters, "default");
        await RedisAsync("HSET", $"{UserKeys.Reporters}:default", "instance", "{}");
        await RedisAsync("SET", "order", "saved", "PXAT", $"{Expiry}");
        await _tool.BackUpAsync(Server);
        Server.Kill();

        await _tool.RestoreAsync(Server);

        await Server.StartAsync();
        var keys = (object?[])(await RedisAsync("KEYS", "*"))!;
        Assert.Equal(["order", RestoreHold.Key], keys.Cast<string>().Order());
        Assert.Equal(Expiry, await RedisAsync("PEXPIRETIME", "order"));
    }

    [Fact]
    public async Task Restore_saves_the_existing_data_so_that_it_can_be_undone()
    {
        await BackUpAndChangeAsync();
        Server.Kill();

        await _tool.RestoreAsync(Server);

        Assert.Equal("saved saved", await StartAndReadAsync());
        Server.Kill();
        Assert.Equal(0, await ShellAsync("""tar -czf "$archive" -C "$data"/replaced/* appendonlydir"""));
        await _tool.RestoreAsync(Server);
        Assert.Equal("newer newer", await StartAndReadAsync());
    }

    [Fact]
    public async Task Restore_refuses_the_folder_of_a_frozen_server()
    {
        await BackUpAndChangeAsync();
        Server.Freeze();

        var message = await _tool.RestoreAsync(Server, ExitCode.Failed);

        Assert.Contains("still uses the files", message, StringComparison.Ordinal);
        Server.Kill();
        Assert.Equal("newer newer", await StartAndReadAsync());
    }

    [Theory]
    [InlineData("""truncate -s 0 "$archive" """)]
    [InlineData("""truncate -s -4 "$archive" """)]
    [InlineData("""printf XXXX | dd of="$archive" bs=1 seek=200 conv=notrunc""")]
    [InlineData("""tar -xf "$archive"; sed -i s/saved/sxved/ appendonlydir/*.rdb; tar -czf "$archive" appendonlydir""")]
    [InlineData("""tar -xf "$archive"; rm appendonlydir/*.incr.aof; tar -czf "$archive" appendonlydir""")]
    public async Task Damaged_backup_changes_nothing(string damage)
    {
        await BackUpAndChangeAsync();
        Server.Kill();
        Assert.Equal(0, await ShellAsync(damage));

        await _tool.RestoreAsync(Server, ExitCode.Failed);

        Assert.Equal("newer newer", await StartAndReadAsync());
    }

    [Theory]
    [InlineData(1, "newer newer")]
    [InlineData(2, null)]
    [InlineData(3, null)]
    [InlineData(4, "saved saved")]
    public async Task Killed_restore_leaves_complete_data_or_a_server_that_does_not_start(int step, string? expected)
    {
        await BackUpAndChangeAsync();
        Server.Kill();

        // The script calls sync after each step.
        var exitCode = await ShellAsync($$"""
            sync() { if ((++steps == {{step}})); then kill -9 $$; fi; }
            cd "$data"
            source "$script" install < <(gunzip <"$archive")
            """);

        Assert.Equal(128 + 9, exitCode);
        if (expected is null)
        {
            var refused = await Assert.ThrowsAnyAsync<InvalidOperationException>(() => Server.StartAsync());
            Assert.Contains("A restore was interrupted", refused.Message, StringComparison.Ordinal);
        }
        else
        {
            Assert.Equal(expected, await StartAndReadAsync());
            Server.Kill();
        }

        await _tool.RestoreAsync(Server);
        Assert.Equal("saved saved", await StartAndReadAsync());
        Assert.Equal(0, await ShellAsync("""grep -rq newer "$data/replaced" """));
    }

    [Theory]
    [InlineData("lost its primary", "REPLICAOF", "127.0.0.1", "1")]
    [InlineData("appendonly yes", "CONFIG", "SET", "appendonly", "no")]
    public async Task Server_whose_files_may_be_outdated_is_not_backed_up(string reason, params string[] command)
    {
        await RedisAsync("SET", "order", "saved");
        await RedisAsync(command);

        var message = await _tool.BackUpAsync(Server, ExitCode.Failed);

        Assert.Contains(reason, message, StringComparison.Ordinal);
        Assert.Empty(Directory.GetFiles(_tool.Folder, "*.tar.gz*"));
    }

    [Fact]
    public async Task Backup_is_private_and_changes_neither_a_setting_nor_an_earlier_backup()
    {
        const string Setting = "auto-aof-rewrite-percentage";
        await RedisAsync("CONFIG", "SET", Setting, "70");

        await BackUpAndChangeAsync();

        Assert.Equal([Setting, "70"], (object?[])(await RedisAsync("CONFIG", "GET", Setting))!);
        Assert.Equal(0, await ShellAsync("""[ $(stat -c %a "$archive") = 600 ]"""));
        Assert.Contains("already exists", await _tool.BackUpAsync(Server, ExitCode.Failed), StringComparison.Ordinal);
    }

    /// <summary>Makes a backup with one key in the snapshot and one in the commands appended after it. Then changes both keys.</summary>
    private async Task BackUpAndChangeAsync()
    {
        await RedisAsync("SET", "first", "saved");
        await RedisAsync("BGREWRITEAOF");
        await RedisAsync("SET", "second", "saved");
        await _tool.BackUpAsync(Server);
        await RedisAsync("MSET", "first", "newer", "second", "newer");
    }

    private async Task<string> StartAndReadAsync()
    {
        await Server.StartAsync();
        return string.Join(' ', (object?[])(await RedisAsync("MGET", "first", "second"))!);
    }

    private Task<object?> RedisAsync(params string[] command) => Server.ExecuteAsync(default, command);

    private async Task<int> ShellAsync(string commands)
    {
        var start = new ProcessStartInfo("bash", ["-ec", commands])
        {
            WorkingDirectory = _tool.Folder,
            Environment =
            {
                ["archive"] = _tool.Archive,
                ["data"] = Server.Directory,
                ["script"] = Path.Combine(Repository.Root, "deploy", "compose", "redis", "backup"),
                ["steps"] = "0",
            },
        };
        var status = await Process.RunAsync(start).WaitAsync(Eventually.DefaultBound);
        return status.ExitCode;
    }
}
