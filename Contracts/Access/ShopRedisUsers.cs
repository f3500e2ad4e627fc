namespace AspireRedis.Contracts;

/// <summary>Describes a service's Redis user.</summary>
/// <param name="Name">The user name.</param>
/// <param name="Project">The service's project name.</param>
/// <param name="Rights">
/// The rules for <c>ACL SETUSER</c>. A rule in parentheses is a selector: its commands are allowed only for its own keys and channels.
/// </param>
public sealed record ShopRedisUser(string Name, string Project, IReadOnlyList<string> Rights)
{
    /// <summary>Gets all rules on one line.</summary>
    public string Rules => string.Join(' ', Rights);
}

/// <summary>
/// Defines the shop's Redis users. Each service has one user with only the permissions that the service needs. The AppHost, the tests and
/// docs/security.md use these definitions.
/// </summary>
/// <remarks>
/// The key patterns match keys with and without partitions. Redis checks the permissions for each command in a script as if the service had
/// sent the command itself. The rules therefore also limit what scripts can do.
/// </remarks>
public static class ShopRedisUsers
{
    /// <summary>The user of Inventory.Api.</summary>
    public const string Inventory = "inventory";

    /// <summary>The user of Orders.Api.</summary>
    public const string Orders = "orders";

    /// <summary>The user of Notifications.Worker.</summary>
    public const string Notifications = "notifications";

    // The permissions that every service needs for its connection. ROLE, INFO, CLUSTER NODES and the redis:* keys are needed to find the
    // new primary after a failover, a switchover or a region switch. ASKING is needed while a slot is being moved. WAIT waits for replicas.
    // CLIENT UNBLOCK ends a blocking read when the service stops.
    private static readonly string[] s_connected =
    [
        "+hello +auth +ping +echo +select +client|id +client|setname +client|unblock +role +info +cluster|nodes +asking +time +wait +multi +exec"
            + " +discard",
        "(%R~redis:* +get +pttl)",
        "(~* +eval +evalsha)",
        "(~commit:* +get +set +del)",
    ];

    private const string RateLimits = "(~ratelimit:* &lease-wake:* +exists +get +set +del +pttl +pexpire +hget +hmget +hset +hdel +hexists +hincrby"
        + " +hgetall +lindex +lpop +lpos +lpush +lrange +lrem +rpush +zadd +zrange +zrangebyscore +zrem +zscore +subscribe +unsubscribe +publish)";

    /// <summary>Gets all users.</summary>
    public static IReadOnlyList<ShopRedisUser> All { get; } =
    [
        new(Inventory, "Inventory.Api",
        [
            .. s_connected,
            // Products and their reservations.
            "(~product:* ~products:* ~reservation_deadlines ~reservation_deadlines:* +exists +get +set +del +hget +hmget +hset +hsetnx +hexists"
                + " +hincrby +hdel +pexpire +pttl +zadd +zrem +zrange +zrangebylex +zrangebyscore)",
            Leases("~inventory_lock:* ~partition_lock:events:order-placed:sales:*"),
            RateLimits,
            // The consumer group that counts sales.
            Consumer("events:order-placed"),
            Partitions("email_stream"),
        ]),
        new(Orders, "Orders.Api",
        [
            .. s_connected,
            "(~order:* ~orders:* ~customer:* ~idempotency:* +exists +get +set +del +unlink +hget +hmget +hgetall +hset +hdel +pexpire"
                + " +zadd +zrange +zrangebyscore +zrangebylex +zrevrangebylex +zrem +xadd +xdel +xrange)",
            // Allows the script that places an order to check the reservation, and the page to show who holds the products' leases.
            "(%R~product:* +exists)",
            "(%R~inventory_lock:* +get +pttl +zcard +zrange)",
            Leases("~partition_lock:events:order-placed:payments:* ~partition_lock:events:payment-result:payments:*"),
            RateLimits,
            // The consumer group that handles payments. Orders.Api also appends and trims the events.
            Consumer("events:order-placed"),
            Retention("events:order-placed"),
            // Orders.Api also schedules the results of pending payments.
            Consumer("events:payment-result"),
            Retention("events:payment-result"),
            "(~events:payment-result:* &stream-schedule:events:payment-result* +zadd +publish)",
            // Orders.Api requests emails, and Notifications.Worker sends them.
            "(~email_stream ~email_stream:* +type +exists +hget +hmget +hset +xadd +xdel +xinfo|groups +xinfo|consumers +xlen +xpending +xrange"
                + " +xrevrange)",
        ]),
        new(Notifications, "Notifications.Worker",
        [
            .. s_connected,
            Consumer("email_stream"),
            Retention("email_stream"),
            Leases("~partition_lock:email_stream:mailers:*"),
            // Needed to read the email address from the order, and to record in the order that the email was sent.
            "(~order:* +hget +hexists +hsetnx)",
            Partitions("events:order-placed"),
        ]),
    ];

    /// <summary>Returns a service's Redis user.</summary>
    /// <param name="project">The service's project name.</param>
    /// <exception cref="ArgumentException">There is no service with this name.</exception>
    public static ShopRedisUser Of(string project) => All.FirstOrDefault(u => u.Project == project)
        ?? throw new ArgumentException($"{project} has no Redis user.", nameof(project));

    private static string Leases(string keys)
        => $"({keys} &lease-wake:* +exists +get +mget +set +del +pttl +pexpire +zadd +zrange +zrank +zrem +zscore"
            + " +subscribe +unsubscribe +publish)";

    /// <summary>Returns the rule for a consumer group, including its inbox, its dead letters and its partition assignments.</summary>
    private static string Consumer(string stream)
        => $"(~{stream} ~{stream}:* &stream-schedule:{stream}* +type +exists +get +set +del +hget +hmget +hset +hdel +hgetall +pexpire"
            + " +zrange +zrem +subscribe +unsubscribe +xgroup|create +xgroup|delconsumer"
            + " +xinfo|groups +xinfo|consumers +xinfo|stream +xread +xreadgroup +xack +xclaim +xautoclaim +xpending +xrange +xrevrange +xlen +xadd"
            + " +xdel +xsetid)";

    private static string Retention(string stream) => $"(~{stream} ~{stream}:* +xtrim)";

    /// <summary>
    /// Returns the rule for storing the number of partitions. The service that starts first stores the number for all topics.
    /// </summary>
    private static string Partitions(string stream) => $"(~{stream} +type +hmget +hset)";
}
