using AspireRedis.Contracts;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using StackExchange.Redis;

namespace AspireRedis.Shop.Tests.Access;

/// <summary>
/// Tests that the services' Redis users do not have more permissions than necessary. All other shop tests use
/// the same Redis users, which shows that the permissions are sufficient.
/// </summary>
public sealed class RedisUserTests(RedisUserTests.Servers servers) : IClassFixture<RedisUserTests.Servers>
{
    public static TheoryData<string> Users => [.. ShopService.All.Select(service => service.User)];

    [Theory]
    [MemberData(nameof(Users))]
    public async Task Service_users_are_denied_almost_all_dangerous_commands(string user)
    {
        var allowed = new List<string>();
        var dangerous = ((object?[])(await AskAsync("ACL", "CAT", "dangerous"))!).Concat((object?[])(await AskAsync("ACL", "CAT", "admin"))!)
            .Cast<string>().Distinct().ToList();
        Assert.Empty(new[] { "flushall", "keys", "config|get", "debug", "acl|setuser", "shutdown", "monitor" }.Except(dangerous));
        foreach (var command in dangerous)
        {
            var words = command.Split('|');
            var known = (object?[])((object?[])(await AskAsync("COMMAND", "INFO", command))!)[0]!;
            var arguments = Enumerable.Repeat("1", Math.Max(0, (int)Math.Abs((long)known[1]!) - words.Length));
            if (await IsAllowedAsync(user, [.. words, .. arguments]))
            {
                allowed.Add(command);
            }
        }
        Assert.Equal([ "info", "role"], allowed.Order(StringComparer.Ordinal));
    }

    [Theory]
    // Orders and their keys.
    [InlineData("SET order:{orders:3}:1 x", "orders")]
    [InlineData("GET order:{orders:0}:1", "orders")]
    [InlineData("GET recipient:{orders:0}:1", "orders", "notifications")]
    [InlineData("ZRANGE index:order:{orders:0}:of-customer/88 0 -1", "orders")]
    [InlineData("GET idempotency:orders:{default}:secret", "orders")]
    [InlineData("SET ratelimit:orders:{88} 1", "orders")]
    [InlineData("SET ratelimit:other:{88} 1")]
    // Products and their leases.
    [InlineData("SET product:{products:3}:a x", "inventory")]
    [InlineData("GET product:{products:0}:a", "inventory")]
    [InlineData("DEL reserved-items:{products:0}:a/1", "inventory")]
    [InlineData("DEL inventory_lock:{products:3}/a", "inventory")]
    [InlineData("GET inventory_lock:{products:0}/a", "inventory", "orders")]
    // The sales figures. The page for operators needs only the stream of changes.
    [InlineData("HGET monthly-sales:history:{products:0}:a/2027-01 1", "inventory")]
    [InlineData("GET product-sales@v1:{products:0}:a", "inventory")]
    [InlineData("XINFO GROUPS monthly-sales:changes:{products:0}", "inventory", "orders")]
    [InlineData("XADD monthly-sales:changes:{products:0} * id 1", "inventory")]
    // Events.
    [InlineData("XRANGE events:items-sold:{products:0} - +", "inventory", "orders")]
    [InlineData("XADD events:items-sold:{products:0} * sku 1", "inventory")]
    [InlineData("XTRIM events:items-sold:{products:0} MAXLEN 0", "inventory")]
    [InlineData("XADD events:payments:{orders:0} * orderId 1", "orders")]
    [InlineData("XADD events:order-placed:{orders:0} * orderId 1", "orders")]
    [InlineData("XADD events:order-ended:{orders:0} * orderId 1", "inventory", "orders")]
    [InlineData("XREADGROUP GROUP mailers c STREAMS email_stream:{orders:0} >", "notifications")]
    [InlineData("XADD email_stream:{orders:0} * subject Hello", "notifications", "orders")]
    [InlineData("PUBLISH product-changed x", "inventory")]
    // Services may only read the state of regions and switchovers.
    [InlineData("GET redis:region", "inventory", "orders", "notifications")]
    [InlineData("SET redis:region us")]
    [InlineData("SET redis:switchover 1")]
    [InlineData("GET somebody:else")]
    public async Task Service_cannot_access_the_keys_of_another_service(string command, params string[] allowed)
    {
        foreach (var user in ShopService.All.Select(service => service.User))
        {
            Assert.True(await IsAllowedAsync(user, command.Split(' ')) == allowed.Contains(user), user);
        }
    }

    [Fact]
    public async Task Script_has_only_the_permissions_of_the_service_that_runs_it()
    {
        const string Script = "return redis.call('ZADD', KEYS[1], 1, 'a')";
        async Task<int> RunAsync(string user)
        {
            await using var connection = await ConnectionMultiplexer.ConnectAsync(servers.Own.Redis.Topology.ConnectionStringAs(user));
            return (int)await connection.GetDatabase().ExecuteAsync("EVAL", Script, 1, "product:{products:0}:a");
        }

        Assert.Equal(1, await RunAsync("inventory"));
        var refused = await Assert.ThrowsAsync<RedisServerException>(() => RunAsync("orders"));
        // The error message differs between Redis 7.0 and later versions.
        Assert.Matches("The user executing the script can't access|ACL failure in script", refused.Message);
    }

    /// <summary>Returns whether a user is allowed to run a command. Does not run the command.</summary>
    private async Task<bool> IsAllowedAsync(string user, string[] command)
    {
        var answer = (string)(await AskAsync(["ACL", "DRYRUN", user, .. command]))!;
        Assert.True(answer == "OK" || answer.Contains("has no permissions", StringComparison.Ordinal), $"{string.Join(' ', command)}: {answer}");
        return answer == "OK";
    }

    private Task<object?> AskAsync(params string[] command) => servers.Own.Server.ExecuteAsync(default, command);

    /// <summary>A server with the shop's Redis users.</summary>
    public sealed class Servers : ServerFixture
    {
        internal OwnServers Own { get; private set; } = null!;

        public override async Task StartAsync()
            => Own = await OwnServers.StartAsync(new RedisTopologyOptions { Replicas = 0, Sentinels = 0 }.ForShop());

        public override ValueTask DisposeAsync() => Own?.DisposeAsync() ?? ValueTask.CompletedTask;
    }
}
