using System.Diagnostics.CodeAnalysis;
using System.Net;
using System.Net.NetworkInformation;
using System.Text.RegularExpressions;
using AspireRedis.Harness;
using AspireRedis.Topology;
using static AspireRedis.Shop.Tests.Support.ComposeShop;

namespace AspireRedis.Shop.Tests.Long.Deployment;

/// <summary>Operates <c>deploy/compose</c> as its README describes, and makes the mistakes that an operator could make.</summary>
[SuppressMessage("Design", "CA1001", Justification = "xUnit calls DisposeAsync.")]
public sealed class ComposeTests : IAsyncLifetime
{
    private const string SmallDisk = """
        echo 'volumes: {redis-3: {driver_opts: {type: tmpfs, device: tmpfs, o: size=200m}}}' >compose.override.yaml
        lose redis-3 && docker compose up -d --no-deps redis-3
        """;

    private readonly ComposeShop _shop = new();

    public static TheoryData<int> Seeds => [.. Enumerable.Range(1, 30)];

    public Task InitializeAsync() => Task.CompletedTask;

    public Task DisposeAsync() => _shop.DisposeAsync().AsTask();

    [ComposeFact]
    public async Task Readme_commands_work_and_orders_continue_during_an_update()
    {
        await _shop.StartAsync();
        await _shop.FollowReadmeAsync("/products/stool");
        await _shop.FollowReadmeAsync("send a Redis command");
        await _shop.RunAsync("printf hunter2 >secrets/smtp-password");
        await _shop.FollowReadmeAsync("set the SMTP password");
        await _shop.RunAsync("grep -q hunter2 secrets/notifications-worker/* && ! docker compose config | grep hunter2");
        await _shop.UntilAsync("[ \"$(stat -c %a mail mail/*.eml | sort -u | xargs)\" = '600 700' ]");
        await _shop.AssertFailoverWorksAsync();

        var before = _shop.Orders;
        await _shop.RunAsync("echo REDIS_MAXMEMORY=600mb >>.env");
        await _shop.OrderDuringAsync(_shop.RunAsync($"{Readme("add memory")} --force-recreate"));

        Assert.True(_shop.Orders > before);
        await _shop.RunAsync($"for name in {Servers}; do cli $name config get maxmemory | grep 629145600; done");
        await _shop.AssertNoOrderIsLostAsync();
        await _shop.RunAsync($"{Readme("replace all passwords")} && ! curl https://localhost:$PORT/orders -H \"$auth\"");
        await _shop.FollowReadmeAsync("/products/stool");
    }

    [ComposeFact]
    public async Task Engine_publishes_the_proxy_only_on_loopback()
    {
        await _shop.StartAsync();

        Assert.All(IPGlobalProperties.GetIPGlobalProperties().GetActiveTcpListeners()
            .Where(listener => listener.Port == _shop.Port), listener => Assert.True(IPAddress.IsLoopback(listener.Address)));
    }

    [ComposeFact]
    public async Task Failover_works_after_an_update_and_a_reboot()
    {
        await _shop.StartAsync();

        await _shop.RunAsync($"{Readme("update")} && docker compose restart {Servers} {Sentinels}");

        await _shop.AssertFailoverWorksAsync();
    }

    [ComposeTheory]
    [InlineData($"docker compose down && lose redis-1 && docker compose up -d {Servers} && docker compose up -d")]
    // A Sentinel that was paused for more than two seconds starts no failover for half a minute (TILT mode).
    [InlineData($"docker compose pause {Sentinels} && sleep 3 && docker compose unpause {Sentinels} && "
        + "lose redis-1 && docker compose up -d redis-1")]
    public async Task Primary_that_lost_its_volume_does_not_wipe_the_replicas(string loss)
    {
        await _shop.StartAsync();
        Assert.Equal("redis-1", await _shop.PrimaryAsync());

        await _shop.RunAsync(loss);

        await _shop.AssertNoOrderIsLostAsync();
    }

    [ComposeTheory]
    [InlineData("redis-3")]
    [InlineData("redis-1")]
    public async Task Stale_server_that_starts_first_does_not_become_the_primary(string stale)
    {
        await _shop.StartAsync();
        await _shop.RunAsync($"docker compose stop {stale}");
        await _shop.OrderAsync(10);

        await _shop.RunAsync($"docker compose down && docker compose up -d {stale} {Sentinels}");
        await _shop.UntilAsync($"docker compose logs {Sentinels} | grep -e no-good-slave -e switch-master");
        await _shop.RunAsync("docker compose up -d");

        await _shop.AssertNoOrderIsLostAsync();
    }

    [ComposeFact]
    public async Task Stale_replica_that_the_Sentinels_promote_does_not_wipe_the_others()
    {
        await _shop.StartAsync();
        await _shop.RunAsync("docker network disconnect $COMPOSE_PROJECT_NAME'_redis' $(docker compose ps -q redis-3)");
        await _shop.OrderAsync(10);

        await _shop.RunAsync("""
            docker compose kill redis-1 redis-2 && docker compose start redis-1 redis-2
            subnet=$(sed -n 's/^SUBNET=//p' .env | tail -n 1)
            docker network connect --ip $subnet.13 $COMPOSE_PROJECT_NAME'_redis' $(docker compose ps -q redis-3)
            """);

        await _shop.AssertFailoverWorksAsync();
    }

    [ComposeFact]
    public async Task Replica_that_died_during_its_promotion_does_not_lead_after_a_reboot()
    {
        await _shop.StartAsync();
        // The replica starts a new term, as it would if a Sentinel had promoted it. The old primary then remains the primary.
        await _shop.RunAsync("cli redis-3 replicaof no one");
        await _shop.UntilAsync("cli redis-3 get redis:position | grep '13$' && docker compose kill redis-3");
        await _shop.OrderAsync(10);

        await _shop.RunAsync("docker compose stop && docker compose up -d");

        await _shop.AssertNoOrderIsLostAsync();
    }

    [ComposeFact]
    public async Task Server_with_writes_that_the_primary_lacks_waits_until_the_operator_gives_them_up()
    {
        await _shop.StartAsync();
        await _shop.RunAsync("""
            cli redis-3 config set replica-read-only no && cli redis-3 hset redis:terms 1 9999 && docker compose restart redis-3
            """);
        await _shop.UntilAsync("docker compose logs redis-3 | grep 'lacks writes that this server has'");

        await _shop.RunAsync("docker compose stop redis-3 && ./shop promote && docker compose start redis-3");

        await _shop.AssertNoOrderIsLostAsync();
    }

    [ComposeFact]
    public async Task Promotion_does_not_give_up_a_server_that_is_loading_its_data()
    {
        await _shop.StartAsync();
        await _shop.RunAsync("docker compose stop redis-2");
        await _shop.OrderAsync(10);
        await _shop.RunAsync($"""
            seq 2000000 | sed 's/.*/set ballast:& x\r/' | cli redis-1 --pipe
            docker compose kill {Servers}
            """);

        await _shop.RunAsync("docker compose start redis-2 redis-3 && ./shop promote && docker compose up -d");

        await _shop.AssertNoOrderIsLostAsync();
    }

    [ComposeFact]
    public async Task Interrupted_rotation_empty_Sentinel_file_and_repeated_restore_do_no_harm()
    {
        await _shop.StartAsync();

        await _shop.RunAsync($"""
            docker compose run --rm -T secrets sh /shop/node secrets create
            ./shop passwords switch && sleep 10 && ./shop passwords finish || exit 1
            for name in {Servers} {Sentinels}; do cli $name ping | grep -x PONG; done
            flock . bash -c '! ./shop rotate'
            docker compose stop sentinel-3 && docker compose run --rm -T --no-deps sentinel-3 sh -c ': >sentinel.conf' || exit 1
            docker compose up -d --wait sentinel-3
            file=$(./shop backup) && cli redis-1 set precious 1 && echo BACKUP_DIR=/missing >>.env || exit 1
            ./shop restore $file && ./shop restore $file && docker compose exec -T redis-1 grep -r precious /data/replaced
            """);

        await _shop.ReadOperatorKeyAsync();
        await _shop.AssertNoOrderIsLostAsync();
    }

    [ComposeFact]
    public async Task Servers_wait_for_a_missing_one_until_the_operator_promotes_the_newest()
    {
        await _shop.StartAsync();
        await _shop.RunAsync("docker compose stop redis-2");
        await _shop.OrderAsync(10);

        await _shop.RunAsync("docker compose kill redis-1 redis-3 && docker compose start redis-2 redis-3");
        await _shop.UntilAsync("docker compose logs redis-2 | grep \"Waiting for .*11, .*'./shop promote' on the host of .*13\"");
        await _shop.FollowReadmeAsync("start although");
        await _shop.OrderAsync(3);
        await _shop.FollowReadmeAsync("replace a server");

        await _shop.AssertNoOrderIsLostAsync();
    }

    [ComposeFact]
    public async Task Shop_recovers_after_a_long_time_without_primary_and_Sentinels()
    {
        await _shop.StartAsync();

        await _shop.RunAsync($"docker compose kill {Sentinels} && docker compose kill redis-1");
        await _shop.UntilAsync("docker compose logs redis-2 | grep 'Restarting after a minute'");
        await _shop.RunAsync("docker compose up -d");

        await _shop.AssertFailoverWorksAsync();
    }

    [ComposeTheory]
    [InlineData("redis-1", "node clear")]
    [InlineData(Servers, "redis-check-aof")]
    public async Task Runbook_repairs_a_damaged_append_only_file(string damaged, string runbook)
    {
        await _shop.StartAsync();
        await _shop.RunAsync($"""
            docker compose stop {Servers}
            for name in {damaged}; do docker compose run --rm -T $name sh -c 'echo damage >>$(ls appendonlydir/*.incr.aof)'; done
            docker compose start {Servers}
            """);
        await _shop.UntilAsync("docker compose logs redis-1 | grep 'Bad file format reading the append only file'");

        await _shop.FollowReadmeAsync(runbook);

        await _shop.AssertNoOrderIsLostAsync();
    }

    [ComposeTheory]
    [InlineData("! ./shop restore $file \"$(date -d '1 hour ago')\"")]
    [InlineData("tar -xf $file && printf XXXXXXXX | dd of=$(ls appendonlydir/*.rdb) bs=1 seek=200 conv=notrunc && "
        + "tar -czf damaged.tgz appendonlydir && ! ./shop restore damaged.tgz")]
    [InlineData("docker compose cp redis-1:/data data && tar -czf volume.tgz data && ./shop restore volume.tgz")]
    public async Task Restore_from_an_unusual_file_loses_no_order(string restore)
    {
        await _shop.StartAsync();
        await _shop.RunAsync($"for name in {Servers}; do cli $name bgrewriteaof; done");

        await _shop.RunAsync($"file=$({Readme("save the data")})\n{restore}");

        await _shop.AssertNoOrderIsLostAsync();
    }

    [ComposeFact]
    public async Task Backup_skips_a_stale_server_and_restore_reaches_every_server()
    {
        await _shop.StartAsync();
        await _shop.FollowReadmeAsync("add a replica");
        await _shop.UntilAsync("docker compose exec -T redis-4 sh /shop/node healthy");
        // The Sentinels would repair a wrong address, but not a wrong password.
        await _shop.RunAsync("cli redis-4 config set masterauth wrong replica-priority 0 && cli redis-4 client kill type master");
        await _shop.OrderAsync(10);

        var file = await _shop.FollowReadmeAsync("save the data");
        await _shop.RunAsync($"cli redis-1 set later 1 && {Regex.Replace(Readme("restore the data"), @"\S*FILE", file)}");

        await _shop.AssertNoOrderIsLostAsync();
        await _shop.UntilAsync($"for name in {Servers} redis-4; do cli $name role | grep -x -e master -e connected; "
            + "cli $name exists later | grep 0; done");
    }

    [ComposeFact]
    public async Task Backups_are_pruned_refuse_the_data_disk_and_restore_up_to_a_time()
    {
        await _shop.StartAsync();

        // The times of a backup have a resolution of one second.
        await _shop.RunAsync("""
            time=$(date -d '1 second' +%s) && sleep 3 && cli redis-1 set later 1
            folder=$(sed -n 's/^BACKUP_DIR=//p' .env | tail -n 1)
            other=$folder/shop-2020-01-01T00-00-00Z.1.tar.gz
            touch $other $folder/shop-2020-01-{01..20}T{00..02}-{00,30}-00Z.$(cli redis-1 hget redis:terms first).tar.gz
            file=$(./shop backup) && [ $(ls $folder | wc -l) = 34 ] && [ -e $other ] && ./shop restore $file @$time || exit 1
            echo BACKUP_DIR=$(docker info --format '{{.DockerRootDir}}') >>.env && ! ./shop backup
            """);

        await _shop.AssertNoOrderIsLostAsync();
        Assert.Equal("0", await _shop.RunAsync("cli redis-1 exists later"));
    }

    [ComposeTheory]
    [InlineData("docker compose kill inventory-1 inventory-2", "Unhealthy")]
    [InlineData("docker compose kill notifications", "Unhealthy")]
    [InlineData(SmallDisk, "Degraded.*left on its disk")]
    public async Task Health_of_the_proxy_shows_an_outage(string outage, string status)
    {
        var health = $"DOMAIN=localhost:$PORT; ({Readme("see problems")} || true) | grep '^{{\"status\":\"";
        await _shop.StartAsync();
        await _shop.UntilAsync($"{health}Healthy'");

        await _shop.RunAsync(outage);

        await _shop.UntilAsync($"{health}{status}'");
        await _shop.RunAsync($"{(status == "Unhealthy" ? "! " : "")}curl https://localhost:$PORT/health");
    }

    [ComposeFact]
    public async Task Operators_reach_each_service_through_the_proxy()
    {
        await _shop.StartAsync();

        await _shop.UntilAsync("for name in orders-api inventory-api notifications-worker; do curl https://localhost:$PORT/$name/alive; done");
        await _shop.FollowReadmeAsync("call one service");
    }

    [ComposeFact]
    public async Task Rotation_on_three_hosts_invalidates_the_old_passwords()
    {
        const string Accepts = "accepts() { REDISCLI_AUTH=$2 redis-cli -h 127.0.41.$1 -p $3 ping 2>&1 | grep -q PONG; }";
        await _shop.InstallAsync(Readme("COMPOSE_FILE").Replace("10.0.0.", "127.0.41.", StringComparison.Ordinal));
        await _shop.RunAsync("""
            docker compose up -d redis-1 sentinel-1
            for n in 2 3; do
                mkdir $ROOT/10.0.0.$n && cp -a . $ROOT/10.0.0.$n/shop
                (cd $ROOT/10.0.0.$n/shop && sed -i "s/=host-1/=host-$n/" .env && echo "COMPOSE_PROJECT_NAME=$COMPOSE_PROJECT_NAME-$n" >>.env &&
                    unset COMPOSE_PROJECT_NAME && docker compose up -d redis-$n sentinel-$n)
            done
            """);
        await _shop.UntilAsync("cli redis-1 info replication | grep connected_slaves:2");
        var old = await _shop.RunAsync("cat secrets/redis/default");

        await _shop.FollowReadmeAsync("for step in");

        await _shop.RunAsync($$"""
            {{Accepts}}
            for n in 1 2 3; do for port in 6379 26379; do
                accepts $n $(cat secrets/redis/default) $port && ! accepts $n {{old}} $port || exit 1
            done; done
            """);
    }

    [ComposeFact]
    public async Task Each_alert_fires_when_its_fault_happens()
    {
        var port = PortAllocator.Next();
        await _shop.StartAsync($"COMPOSE_PROFILES=alerts\nPROMETHEUS_PORT={port}\nREDIS_MAXMEMORY=100mb");
        await _shop.RunAsync("! curl https://localhost:$PORT/metrics");
        await _shop.RunAsync("docker compose exec -T prometheus promtool test rules /shop/alerts.test.yaml");
        await FiringAsync("RedisBackupOld");
        await _shop.RunAsync("./shop backup");
        await FiringAsync("");
        await _shop.RunAsync("docker compose kill proxy");
        await FiringAsync("ShopServiceMissing");
        await _shop.RunAsync("docker compose start proxy");
        await FiringAsync("");

        await _shop.RunAsync($"""
            {SmallDisk}
            docker compose kill notifications redis-2 sentinel-2 sentinel-3
            cli redis-1 eval "for i = 1, 83 do redis.call('setrange', 'ballast:' .. i, 1000000, 'x') end" 0
            for key in $(cli redis-1 scan 0 count 100000 type stream | tail -n +2); do cli redis-1 xadd $key '*' not an-event; done
            """);
        await FiringAsync("RedisDiskLow RedisMemoryLow RedisNoFailover RedisReplicaMissing ShopServiceMissing StreamDeadLetters StreamLag");
        await _shop.RunAsync("docker compose kill redis-1");
        await FiringAsync(".*RedisNoPrimary.*");

        Task FiringAsync(string names) => Eventually.HoldsAsync(async () => Assert.Matches($"^{names}$", await _shop.RunAsync(
            $$"""
            curl -G localhost:{{port}}/api/v1/query -d 'query=ALERTS{alertstate="firing"}' |
                (grep -oP '"alertname":"\K\w+' || true) | sort -u | xargs
            """)), names, TimeSpan.FromMinutes(5));
    }

    [ComposeTheory]
    [MemberData(nameof(Seeds))]
    public async Task Random_operations_lose_no_order_and_leave_failover_working(int seed)
    {
        var random = new Random(seed);
        string[] nodes = [.. Servers.Split(' '), .. Sentinels.Split(' ')];
        string Any() => nodes[random.Next(random.Next(3) == 0 ? 6 : 3)];
        // The engine restarts the containers that were running, in any order.
        string Reboot() => $"ids=$(docker compose ps -q | shuf --random-source=<(yes {random.Next()})) && "
            + $"docker compose {(random.Next(2) == 0 ? "kill" : "stop")} && docker start $ids";
        var steps = Enumerable.Range(0, 7).Select(_ => random.Next(7) switch
        {
            0 => $"docker compose stop {Any()}",
            1 => $"docker compose kill {Any()} || true",
            2 or 3 => $"docker compose up -d --no-deps {Servers} {Sentinels}",
            4 or 5 => Reboot(),
            // An update refuses to start, or stops halfway, if too few nodes are running.
            _ => $"echo REDIS_MAXMEMORY={random.Next(300, 500)}mb >>.env && timeout 150 ./shop update || true",
        }).ToList();
        var lost = Any();
        steps.Insert(random.Next(steps.Count), $"lose {lost} && docker compose up -d --no-deps {lost}");
        await _shop.StartAsync();

        foreach (var step in steps)
        {
            // Some steps end before the nodes have reacted to the previous one, and some do not.
            await _shop.OrderDuringAsync(_shop.RunAsync($"{step}\nsleep {random.Next(10)}"));
        }
        await _shop.RunAsync("docker compose up -d");

        await _shop.AssertFailoverWorksAsync();
    }
}
