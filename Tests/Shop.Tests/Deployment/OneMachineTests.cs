using System.Diagnostics.CodeAnalysis;
using System.Net;
using System.Net.NetworkInformation;
using AspireRedis.Topology;
using static AspireRedis.Shop.Tests.Support.ComposeShop;

namespace AspireRedis.Shop.Tests.Deployment;

/// <summary>Operates <c>deploy/compose</c> as its README describes, and makes the mistakes that an operator could make.</summary>
[SuppressMessage("Design", "CA1001", Justification = "xUnit calls DisposeAsync.")]
[Collection(OneAtATime)]
[Trait("Speed", "Long")]
public sealed class OneMachineTests(ITestOutputHelper output) : IAsyncLifetime
{
    private readonly ComposeShop _shop = new();

    public ValueTask InitializeAsync() => ValueTask.CompletedTask;

    public ValueTask DisposeAsync() => _shop.DisposeAsync();

    [ComposeFact]
    public async Task Readme_commands_work_and_the_proxy_listens_only_on_loopback()
    {
        await _shop.StartAsync();
        await _shop.FollowReadmeAsync("/products/stool");
        await _shop.FollowReadmeAsync("send a Redis command");
        await _shop.UntilAsync("curl https://localhost:$PORT/{orders-api,inventory-api,notifications-worker}/alive --fail-early");
        await _shop.FollowReadmeAsync("call one service");
        await _shop.RunAsync("printf hunter2 >secrets/smtp-password");
        await _shop.FollowReadmeAsync("set the SMTP password");
        await _shop.RunAsync("grep -q hunter2 secrets/notifications-worker/* && ! docker compose config | grep hunter2");
        await _shop.UntilAsync("[ \"$(stat -c %a mail mail/*.eml | sort -u | xargs)\" = '600 700' ]");

        const string PseudonymSecrets = "sort -u secrets/*/Pseudonyms__Secret";
        var secrets = await _shop.RunAsync(PseudonymSecrets);
        await _shop.RunAsync($"{Readme("replace all passwords")} && ! curl https://localhost:$PORT/orders -H \"$auth\"");
        Assert.Equal(2, secrets.Split('\n').Length);
        Assert.Equal(secrets, await _shop.RunAsync(PseudonymSecrets));
        await _shop.FollowReadmeAsync("/products/stool");

        var listeners = IPGlobalProperties.GetIPGlobalProperties().GetActiveTcpListeners().Where(listener => listener.Port == _shop.Port);
        Assert.All(listeners, listener => Assert.True(IPAddress.IsLoopback(listener.Address)));
    }

    [ComposeFact]
    public async Task Update_loses_no_order_and_restarts_Redis_only_if_it_has_changed()
    {
        const string RunId = "cli info server | grep run_id";
        await _shop.StartAsync("REDIS_VERSION=8.0");
        var runId = await _shop.RunAsync(RunId);

        await UpdateAsync("The services", "SERVICE_MEMORY=600m");
        Assert.Equal(runId, await _shop.RunAsync(RunId));

        await UpdateAsync("Redis with little data", "REDIS_MAXMEMORY=600mb");
        await _shop.RunAsync("cli config get maxmemory | grep 629145600");

        await _shop.RunAsync("""
            for n in $(seq 60); do cli eval "for i = 1, 10000 do redis.call('set', '$n:' .. i, string.rep(i, 140)) end" 0; done
            """);
        await UpdateAsync($"Redis with {await _shop.RunAsync("cli info memory | grep used_memory_human")}", "REDIS_VERSION=8.8");
        await _shop.RunAsync("cli info server | grep redis_version:8.8");
        await _shop.AssertNoOrderIsLostAsync();

        async Task UpdateAsync(string what, string setting)
        {
            var load = await _shop.OrderDuringAsync(_shop.RunAsync($"echo {setting} >>.env && {Readme("update")}"));
            output.WriteLine($"{what}: {load}");
            Assert.NotEqual(0, load.Accepted);
        }
    }

    [ComposeFact]
    public async Task Shop_keeps_every_accepted_order_through_five_power_failures()
    {
        await _shop.StartAsync();

        for (var cut = 1; cut <= 5; cut++)
        {
            var load = await _shop.OrderDuringAsync(CutPowerAsync(duringRewrite: cut % 2 == 0), customers: 8);
            await _shop.AssertNoOrderIsLostAsync();
            output.WriteLine($"Cut {cut}: {load}. All {_shop.Orders} orders exist. {await _shop.RunAsync("ls ../redis/damaged || true")}");
        }

        async Task CutPowerAsync(bool duringRewrite)
        {
            await _shop.OrderAsync(150);
            // After a reboot, the engine starts the containers that were running, in any order.
            await _shop.RunAsync($"""
                running=$(docker compose ps -q | shuf)
                {(duringRewrite ? "cli config set rdb-key-save-delay 10000 && cli bgrewriteaof" : "")}
                cut_power 1 $running
                docker start $running
                """);
        }
    }

    [ComposeFact]
    public async Task Server_truncates_an_incomplete_write_but_does_not_start_with_other_corruption()
    {
        string[] tails = ["", @"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$9\r\nabc", @"*1\r\n$5\r\nMULTI\r\n*3\r"];
        await _shop.StartAsync();

        foreach (var tail in tails)
        {
            await _shop.RunAsync($"docker kill $(redis 1); (printf '{tail}'; head -c 5000 /dev/zero) | append 1; docker start $(redis 1)");
            await _shop.AssertNoOrderIsLostAsync();
        }
        Assert.Equal("3", await _shop.RunAsync("ls ../redis/damaged | wc -l"));

        // The command after the zeros may have been acknowledged.
        await _shop.RunAsync(@"docker kill $(redis 1); printf '\0\0\0*2\r\n$3\r\nDEL\r\n$1\r\nk\r\n' | append 1; docker start $(redis 1)");
        await _shop.UntilAsync("[ $(has_logged $(redis 1) 'Bad file format reading the append only file' | wc -l) -ge 3 ]");
        Assert.Equal("4", await _shop.RunAsync("ls ../redis/damaged | wc -l"));
        await _shop.FollowReadmeAsync("redis-check-aof");
        await _shop.AssertNoOrderIsLostAsync();
    }

    [ComposeFact]
    public async Task Interrupted_password_rotation_and_repeated_restore_do_no_harm()
    {
        await _shop.StartAsync();

        await _shop.RunAsync("""
            docker compose run --rm -T secrets sh /shop/secrets create
            ./shop passwords switch && sleep 10 && ./shop passwords finish || exit 1
            cli ping | grep -x PONG
            flock . bash -c '! ./shop rotate'
            file=$(./shop backup) && cli set precious 1 && echo BACKUP_DIR=/missing >>.env || exit 1
            ./shop restore $file && ./shop restore $file && grep -r precious ../redis/replaced || exit 1
            eventually ./shop resume
            """);

        await _shop.ReadOperatorKeyAsync();
        await _shop.AssertNoOrderIsLostAsync();
    }

    [ComposeFact]
    public async Task Restore_rejects_a_damaged_file_and_accepts_a_copy_of_the_volume()
    {
        await _shop.StartAsync();

        await _shop.RunAsync($"""
            cli bgrewriteaof
            file=$({Readme("save the data")})
            refuses ./shop restore $file "$(date -d '1 hour ago')"
            tar -xf $file
            printf XXXXXXXX | dd of=$(ls appendonlydir/*.rdb) bs=1 seek=200 conv=notrunc
            tar -czf damaged.tgz appendonlydir
            refuses ./shop restore damaged.tgz
            docker compose cp redis:/data data && tar -czf volume.tgz data && ./shop restore volume.tgz || exit 1
            eventually ./shop resume
            """);

        await _shop.AssertNoOrderIsLostAsync();
    }

    [ComposeFact]
    public async Task Backups_support_pruning_and_point_in_time_restore_and_need_their_own_disk()
    {
        await _shop.StartAsync();

        // The times of a backup have a resolution of one second.
        await _shop.RunAsync("""
            rm $(./shop backup)
            time=$(date -d '1 second' +%s) && sleep 3 && cli set later 1
            folder=$(sed -n 's/^BACKUP_DIR=//p' .env | tail -n 1)
            other=$folder/shop-2020-01-01T00-00-00Z.1.tar.gz
            touch $other $folder/shop-2020-01-{01..20}T{00..02}-{00,30}-00Z.$(cli get redis:data-set).tar.gz
            file=$(./shop backup) && [ $(ls $folder | wc -l) = 34 ] && [ -e $other ] && ./shop restore $file @$time || exit 1
            eventually ./shop resume
            echo BACKUP_DIR=$(docker info --format '{{.DockerRootDir}}') >>.env && ! ./shop backup
            """);

        await _shop.AssertNoOrderIsLostAsync();
        Assert.Equal("0", await _shop.RunAsync("cli exists later"));
    }

    [ComposeFact]
    public async Task Start_script_follows_no_link_that_a_hijacked_Redis_has_left()
    {
        await _shop.StartAsync();

        await _shop.RunAsync("docker compose exec -T -u redis redis ln -sf /etc/planted /data/redis.conf && docker compose restart redis");

        await _shop.UntilAsync("has_logged $NAME-1-redis-1 'Redis creates no links'");
        Assert.DoesNotContain("planted", await _shop.RunAsync("docker diff $NAME-1-redis-1"), StringComparison.Ordinal);
    }

    [ComposeFact]
    public async Task Proxy_health_endpoint_reports_each_outage()
    {
        var health = $"DOMAIN=localhost:$PORT; ({Readme("see problems")} || true) | grep '^{{\"status\":\"";
        await _shop.StartAsync();

        foreach (var services in (string[])["inventory-1 inventory-2", "notifications"])
        {
            await _shop.UntilAsync($"{health}Healthy'");
            await _shop.RunAsync($"docker compose kill {services}");
            await _shop.UntilAsync($"{health}Unhealthy'");
            await _shop.RunAsync("refuses curl https://localhost:$PORT/health -H 'Caddy-Templates-Include: 1'");
            await _shop.RunAsync($"refuses curl https://localhost:$PORT/health; docker compose start {services}");
        }

        await _shop.RunAsync("fallocate -l 1500M ../ballast");
        await _shop.UntilAsync($"{health}Degraded.*[0-9] MB'");
        await _shop.RunAsync("curl https://localhost:$PORT/health");
    }

    [ComposeTheory]
    [InlineData("", "true")]
    [InlineData("--cluster-enabled yes --cluster-announce-ip $address", "own cluster addslotsrange 0 16383")]
    public async Task One_setting_switches_the_deployment_to_an_external_Redis_server(string options, string setup)
    {
        await _shop.StartAsync();

        await _shop.RunAsync($$"""
            own() { docker exec $NAME-own redis-cli -e -a secret "$@"; }
            docker run -d --name $NAME-own --network $NAME-1_redis redis:8.8 \
                sh -c 'address=$(hostname -i); exec redis-server --requirepass secret --appendonly yes {{options}}'
            eventually own ping
            {{setup}}
            echo "REDIS_CONNECTION='$NAME-own:6379,password=secret'" >>.env
            refuses ./shop passwords
            echo "REDIS_CONNECTION=$NAME-own:6379" >>.env
            refuses ./shop passwords
            for user in orders inventory notifications; do
                read -ra rules < <(sed -n "s/^$user //p" redis/servers.acl)
                own acl setuser $user on ">of-$user" "${rules[@]}"
                echo "REDIS_LOGIN_${user^^}='user=$user,password=of-$user'" >>.env
            done
            refuses ./shop update
            {{Readme("--force-recreate")}}
            """);

        await _shop.UntilAsync($"DOMAIN=localhost:$PORT; {Readme("see problems")}");
        await _shop.FollowReadmeAsync("/products/stool");
        await _shop.RunAsync("""
            docker exec $NAME-own redis-cli -a secret keys '*stool*' | grep stool
            refuses docker inspect $(redis 1)
            refuses ./shop backup
            ./shop update
            """);
    }

    [ComposeFact]
    public async Task Each_alert_of_the_single_machine_deployment_fires_when_its_fault_occurs()
    {
        var port = PortAllocator.Next();
        await _shop.StartAsync($"COMPOSE_PROFILES=alerts\nPROMETHEUS_PORT={port}\nREDIS_MAXMEMORY=100mb");
        await _shop.RunAsync("! curl https://localhost:$PORT/metrics");
        await _shop.RunAsync("docker compose exec -T prometheus promtool test rules /shop/alerts.test.yaml");
        // With the real delays, this test would take five minutes.
        await _shop.RunAsync("sed -i -E 's/(for|_interval): .*/\\1: 3s/' prometheus/*.yaml && docker compose restart prometheus");
        await FiringAsync("RedisBackupOld");
        await _shop.RunAsync("./shop backup && docker compose kill proxy");
        await FiringAsync("ShopServiceMissing");

        await _shop.RunAsync("""
            fallocate -l 1200M ../ballast
            docker compose kill notifications
            cli eval "for i = 1, 83 do redis.call('setrange', 'ballast:' .. i, 1000000, 'x') end" 0
            for key in $(cli scan 0 count 100000 type stream | tail -n +2); do cli xadd $key '*' not an-event; done
            """);
        await FiringAsync("RedisDiskLow RedisMemoryLow ShopServiceMissing StreamDeadLetters StreamLag");
        await _shop.RunAsync("docker compose kill redis");
        await FiringAsync(".*RedisNoPrimary.*");

        Task FiringAsync(string names) => _shop.RunAsync($$"""
            firing() {
                curl -G localhost:{{port}}/api/v1/query -d 'query=ALERTS{alertstate="firing"}' |
                    grep -oP '"alertname":"\K\w+' | sort -u | xargs | tee -a /dev/stderr | grep -x '{{names}}'
            }
            bound=300 eventually firing
            """);
    }
}
