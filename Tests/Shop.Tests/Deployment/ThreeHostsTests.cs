using System.Diagnostics.CodeAnalysis;
using static AspireRedis.Shop.Tests.Support.ComposeShop;

namespace AspireRedis.Shop.Tests.Deployment;

/// <summary>Tests the three rules of <c>deploy/compose</c> for three hosts, and the commands that differ there.</summary>
[SuppressMessage("Design", "CA1001", Justification = "xUnit calls DisposeAsync.")]
[Collection(OneAtATime)]
[Trait("Speed", "Long")]
public sealed class ThreeHostsTests(ITestOutputHelper output) : IAsyncLifetime
{
    private readonly ComposeShop _shop = new();

    public ValueTask InitializeAsync() => ValueTask.CompletedTask;

    public ValueTask DisposeAsync() => _shop.DisposeAsync();

    [ComposeFact]
    public async Task Primary_that_lost_its_data_does_not_wipe_its_replicas()
    {
        await _shop.StartHostsAsync();

        // The Sentinels still name the empty server when it starts.
        await _shop.RunAsync("""
            ask_sentinels set shop down-after-milliseconds 600000
            old=$(primary)
            lose_data $old
            docker start $(nodes $old)
            eventually has_logged $(redis $old) 'This server has no data'
            ask_sentinels set shop down-after-milliseconds 2000
            """);

        await _shop.AssertFailoverWorksAsync();
    }

    [ComposeTheory]
    [InlineData("$(primary)")]
    [InlineData("$(($(primary) % 3 + 1))")]
    public async Task Stale_server_that_starts_first_does_not_become_the_primary(string host)
    {
        await _shop.StartHostsAsync();
        var stale = await _shop.RunAsync($"stale={host}; docker kill $(nodes $stale) >&2; echo $stale");
        await _shop.OrderAsync(10);

        await _shop.RunAsync($$"""
            last=$(primary)
            docker kill $(nodes $(seq 3 | grep -v {{stale}}))
            since=$(date +%s.%N)
            docker start $(nodes {{stale}})
            eventually has_logged $(redis {{stale}}) 'Waiting until two Sentinels'
            docker start $(nodes $((6 - last - {{stale}})))
            gave_up() { for host in 1 2 3; do docker logs --since $since $(sentinel $host); done | grep no-good-slave; }
            eventually gave_up
            [ $(primary) = $last ]
            docker start $(nodes $last)
            """);

        await _shop.AssertFailoverWorksAsync();
    }

    [ComposeFact]
    public async Task Operator_promotes_a_replica_if_the_last_primary_does_not_return()
    {
        await _shop.StartHostsAsync();

        await _shop.RunAsync($$"""
            last=$(primary)
            next=$((last % 3 + 1))
            refuses on $next ./shop promote
            cut_all_power
            docker start $(nodes $(seq 3 | grep -v $last))
            eventually ask $next ping
            last_write() { {{Readme("#TS").Trim()}}; }
            on $next last_write | grep -E '[0-9]{10}'
            on $next ./shop promote
            docker start $(nodes $last)
            """);

        await _shop.AssertFailoverWorksAsync();
    }

    [ComposeFact]
    public async Task Runbook_repairs_damaged_data_and_an_empty_Sentinel_file_is_harmless()
    {
        await _shop.StartHostsAsync();
        await _shop.RunAsync("docker kill $(nodes 1); echo damage | append 1; : >../sentinel/sentinel.conf; docker start $(nodes 1)");
        await _shop.UntilAsync("has_logged $(redis 1) 'Bad file format reading the append only file'");

        await _shop.FollowReadmeAsync("node clear");

        await _shop.AssertFailoverWorksAsync();
    }

    [ComposeFact]
    public async Task Failover_works_after_an_update_of_Redis_and_a_reboot()
    {
        await _shop.StartHostsAsync("8.0");

        var load = await _shop.OrderDuringAsync(_shop.RunAsync("""
            last=$(./shop primary | cut -d . -f 4)
            for host in $(seq 3 | grep -v $last) $last; do
                echo REDIS_VERSION=8.8 >>$ROOT/10.0.0.$host/shop/.env
                on $host ./shop update
            done
            """));
        output.WriteLine($"{load}");
        await _shop.RunAsync("docker restart $(nodes 1 2 3)");

        await _shop.AssertFailoverWorksAsync();
    }

    [ComposeFact]
    public async Task Backup_skips_a_stale_server_and_restore_updates_every_server()
    {
        await _shop.StartHostsAsync();

        await _shop.RunAsync("""
            leader=$(primary)
            stale=$((leader % 3 + 1))
            current=$((stale % 3 + 1))
            # The Sentinels would repair a wrong address, but not a wrong password.
            ask $stale config set masterauth wrong
            ask $stale client kill type master
            refuses on $stale ./shop backup
            file=$(on $current ./shop backup)
            ask $leader set later 1
            refuses on $leader ./shop restore $file
            on $current ./shop restore $file 2>&1 | grep 'Restore on the host of the primary' || [ ${PIPESTATUS[1]} = 0 ]
            docker stop $(nodes $stale $current)
            on $leader ./shop restore $file
            docker start $(nodes $stale $current)
            eventually is_whole
            ask $leader exists redis:restored | grep -x 1
            on $leader ./shop resume
            for host in 1 2 3; do ask $host exists later | grep -x 0; done
            """);

        await _shop.AssertFailoverWorksAsync();
    }

    [ComposeFact]
    public async Task Password_rotation_invalidates_the_old_passwords()
    {
        await _shop.StartHostsAsync();
        var old = await _shop.RunAsync("cat secrets/redis/default");

        await _shop.RunAsync("refuses ./shop rotate");
        await _shop.FollowReadmeAsync("for step in");

        await _shop.RunAsync($$"""
            for host in 1 2 3; do for port in 6379 26379; do
                ask $host -p $port ping
                refuses ask $host -p $port -a {{old}} ping
            done; done
            """);
        await _shop.ReadOperatorKeyAsync();
        await _shop.AssertFailoverWorksAsync();
    }
}
