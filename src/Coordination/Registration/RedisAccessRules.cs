using AspireRedis.Coordination.Queue;

namespace AspireRedis.Coordination;

/// <summary>
/// Builds the ACL rules for a Redis user. A service names only its own records, streams, locks and channels.
/// </summary>
/// <remarks>
/// The rules always allow connecting, following a failover, waiting for replicas, and reporting to the page for
/// operators. They need Redis 7.0 or newer. Each feature gets a selector, so its commands apply only to its own keys.
/// A name grants no key of another name; only the rules for locks take prefixes. Immutable: each method returns a new
/// instance. It throws an <see cref="ArgumentException"/> if a name is empty, or contains a space, a parenthesis or a
/// wildcard. It also refuses a name whose keys would overlap with others, such as the record <c>job</c> or <c>order:history</c>.
/// </remarks>
public sealed class RedisAccessRules
{
    // StackExchange.Redis sends TTL instead of PTTL while it does not know the server, as after a failover.
    private const string Strings = "+type +exists +get +mget +getrange +set +setnx +del +ttl +pttl +pexpire";
    private const string Hashes = "+hget +hmget +hgetall +hvals +hset +hdel +hincrby";
    private const string SortedSets = "+zadd +zrem +zcard +zcount +zrange +zrangebyscore +zrank +zscore";
    private const string Lists = "+rpush +lpop +lpos +lindex +lrange +lrem";
    private const string Messages = "+subscribe +unsubscribe +publish";
    private const string Leases = $"{Strings} {Hashes} {SortedSets} {Lists} {Messages}";
    private const string Streams
        = "+xadd +xdel +xtrim +xlen +xrange +xrevrange +xpending +xinfo|groups +xinfo|consumers "
        + "+xack +xinfo|stream +rename +xgroup|create +unlink";
    private const string Queues = "+hkeys +hlen +zlexcount +zmscore +zscan +zremrangebylex +zremrangebyscore";
    private const string StreamReads
        = "+type +exists +get +hget +hmget +hgetall +hlen +zcard +zcount +zlexcount +zrange +zrank +zscore "
        + "+xlen +xrange +xrevrange +xpending +xinfo|groups +xinfo|consumers +xinfo|stream";
    private const string HoldsOfGroups = "%R~group:*:holds";
    private const string Groups
        = "+xreadgroup +xclaim +xgroup|delconsumer +xgroup|destroy";

    // Redis checks each command in a script, so permission to run scripts grants nothing else.
    private const string Connection = "+hello +auth +ping +echo +select +client|id +client|setname +role +info "
        + "+cluster|nodes +asking +time +wait +multi +exec +discard (~* +eval +evalsha) (%R~redis:* +get +pttl) "
        + $"(~{UserKeys.Reporters} +sadd +smembers) (%R~{UserKeys.Reporters}:* +hvals)";

    // These patterns match the hash tag of any partition. A plain wildcard would also match the rest of a longer name.
    private static readonly string[] s_partitionTags = [HashTag.Default, "{*:*}"];

    private static readonly string[] s_endsOfStreamKeys = ["dead", "erased", "copy", "schedule", "scheduled", "state:*", "queue:*"];
    private static readonly string[] s_jobRecords = [$"{RecordType.JobPrefix}state", $"{RecordType.JobPrefix}declaration"];

    // The keys and channels that each list of commands applies to.
    private readonly (string Commands, string Pattern)[] _grants;

    /// <summary>Initializes rules that allow no keys of the application.</summary>
    /// <param name="user">
    /// The name of the Redis user that gets the rules. Only this user may write its commit receipts and instance reports.
    /// </param>
    /// <exception cref="ArgumentException">The name is empty.</exception>
    public RedisAccessRules(string user)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(user);
        var keys = new UserKeys(user);
        User = user;
        _grants =
        [
            ("+get +set", $"~{keys.ReceiptPrefix}*"),
            ("+hget +hset +hdel +hgetall", $"~{keys.Reports}"),
            ("+hvals +hset +hdel", $"~{keys.GroupsPrefix}*"),
        ];
    }

    private RedisAccessRules(string user, (string, string)[] grants)
    {
        User = user;
        _grants = grants;
    }

    /// <summary>Gets the name of the Redis user. A user with another name cannot commit with these rules.</summary>
    public string User { get; }

    /// <summary>Allows reading and changing records and their indexes. Migrations also need <see cref="ListsKeys"/>.</summary>
    /// <param name="names">
    /// The names of the record types, such as <c>order</c>; see <see cref="RecordBuilder{T}.Name"/>.
    /// </param>
    public RedisAccessRules Records(params string[] names)
    {
        AccessNames.CheckRecords(names);
        return WithRecords(names);
    }

    /// <summary>
    /// Allows <see cref="Records"/> that are the fold of their events. Also allow <see cref="Publishes"/> for these.
    /// </summary>
    /// <param name="names">The names of the record types.</param>
    public RedisAccessRules Histories(params string[] names)
        => Records(names)
            .With("+type +hget +hset +rename", names, name => [$"~{name}:history:{{*"])
            .WithStreams([.. names.Select(ChangeStream.NameOf)]);

    /// <summary>
    /// Allows running, rebuilding and deleting all versions of a projection. This includes <see cref="ListsKeys"/>, and reading the
    /// histories of its sources.
    /// </summary>
    /// <param name="name">The name of the projection's record type, without a version.</param>
    /// <param name="sources">The record types that it reads, by name. Include those that an older version still reads.</param>
    public RedisAccessRules Projects(string name, params string[] sources)
    {
        AccessNames.CheckRecords([name]);
        AccessNames.CheckRecords(sources);
        var versions = name + RecordType.VersionMark;
        return ListsKeys()
            .With($"{Strings} {SortedSets}", [versions], prefix => [$"~{prefix}*", $"~index:{prefix}*"])
            .Locks($"lock:{versions}")
            .WithGroup($"{versions}*", [.. sources.Select(ChangeStream.NameOf)])
            .With("+get +getrange +hget +hmget +hlen", sources, HistoriesOf);

        static string[] HistoriesOf(string source) => [$"%R~{source}:history:{{*", $"%R~{source}:id:{{*", $"%R~{source}:partitions"];
    }

    /// <summary>
    /// Allows publishing, scheduling and erasing events, inspecting their groups, and managing their dead letters.
    /// </summary>
    /// <param name="streams">The names of the streams, such as <c>events:order-placed</c>.</param>
    public RedisAccessRules Publishes(params string[] streams)
    {
        AccessNames.CheckStreams(streams);
        return WithStreams(streams);
    }

    /// <summary>
    /// Allows reading the events, timers, groups and dead letters of streams, for example on the page for operators. It allows no change.
    /// </summary>
    /// <param name="streams">The names of the streams, such as <c>events:order-placed</c>.</param>
    public RedisAccessRules Observes(params string[] streams)
    {
        AccessNames.CheckStreams(streams);
        return With(StreamReads, streams, PatternsOf)
            .With("+zrange +zscore", streams, _ => [HoldsOfGroups]);

        static string[] PatternsOf(string stream)
            => [.. KeysOf(stream).Select(key => $"%R{key}"), $"%R~{stream}:partitions", $"%R~{StreamKeys.RetentionOf(stream)}"];
    }

    /// <summary>
    /// Allows running a consumer group. It appends due events itself, so this includes <see cref="Publishes"/>.
    /// </summary>
    /// <param name="group">The name of the group.</param>
    /// <param name="streams">The names of the streams.</param>
    public RedisAccessRules Handles(string group, params string[] streams)
    {
        AccessNames.CheckGroup(group);
        AccessNames.CheckStreams(streams);
        return WithGroup(group, streams);
    }

    /// <summary>Allows sending and receiving channel messages.</summary>
    /// <param name="names">
    /// The names of the channels, including the <c>channelPrefix</c> of the connection string.
    /// </param>
    public RedisAccessRules Channels(params string[] names)
    {
        AccessNames.Check(names);
        return With(Messages, names, name => [$"&{name}"]);
    }

    /// <summary>Allows acquiring leases, shared leases and semaphores.</summary>
    /// <param name="prefixes">The beginnings of the lock names, such as <c>inventory_lock:</c>.</param>
    public RedisAccessRules Locks(params string[] prefixes)
    {
        AccessNames.CheckPrefixes(prefixes);
        return With(Leases, prefixes, prefix => [$"~{prefix}*", $"~{{{prefix}*", "&*lease-wake:*"]).WithFences(prefixes);
    }

    /// <summary>
    /// Allows acquiring leases with Redlock. Create the user on each lock node. If transactions use these leases, the
    /// Redis user that runs them needs this rule too.
    /// </summary>
    /// <inheritdoc cref="Locks" path="/param"/>
    public RedisAccessRules Redlocks(params string[] prefixes)
    {
        AccessNames.CheckPrefixes(prefixes);
        return With($"{Strings} {Messages} +script|load", prefixes, prefix => [$"~{prefix}*", $"~{{{prefix}*", "&redlock-free:*"])
            .WithFences(prefixes);
    }

    /// <summary>Allows reading who holds locks and who waits for them.</summary>
    /// <inheritdoc cref="Locks" path="/param"/>
    public RedisAccessRules InspectsLocks(params string[] prefixes)
    {
        AccessNames.CheckPrefixes(prefixes);
        return With("+get +pttl +zcard +zrange +lrange", prefixes, prefix => [$"%R~{prefix}*", $"%R~{{{prefix}*"]);
    }

    /// <summary>
    /// Allows <c>SCAN</c>, which the page for operators and migrations of records need. It reveals the names of all
    /// keys.
    /// </summary>
    public RedisAccessRules ListsKeys() => new(User, [.. _grants, ("+scan", "resetkeys")]);

    /// <summary>
    /// Allows hosting the page for operators: <see cref="ListsKeys"/>, reading and controlling the jobs of all services,
    /// inspecting the library's own locks, and forgetting services. Streams, records and other locks need their own rules.
    /// </summary>
    /// <remarks>Jobs are not named, because each record type of each service has a job for its migrations.</remarks>
    public RedisAccessRules OperatorPage()
        => ListsKeys()
            .With("+hdel", [UserKeys.Reporters], reporters => [$"~{reporters}:*"])
            .InspectsLocks("lock:", "job:", "leader:")
            .WithRecordsOfJobs(["*"])
            .WithStreams([JobDefinition.StreamOf("*")]);

    /// <summary>Allows running recurring jobs and leader services.</summary>
    /// <param name="names">The names of the jobs and services.</param>
    public RedisAccessRules Jobs(params string[] names)
    {
        AccessNames.CheckLeaders(names);

        // Only a leader service can have such a name. For a job, 'report:north' would mean 'report' with the argument 'north'.
        string[] jobs = [.. names.Where(name => !name.AsSpan().ContainsAny(":{}"))];
        return WithJobs(jobs).WithLeaders(names);
    }

    /// <summary>Allows running the relay of an outbox. Also allow <see cref="Publishes"/> for its events.</summary>
    /// <param name="name">The name that was passed to <c>AddOutboxAndInbox</c>.</param>
    public RedisAccessRules Outbox(string name)
    {
        AccessNames.CheckLeaders(name);
        return WithLeaders([$"outbox:{name}"]).With(Messages, ["outbox-wake"], channel => [$"&*{channel}"]);
    }

    /// <summary>Allows using rate limits.</summary>
    /// <param name="policies">The names of the policies; see <see cref="RedisRateLimit.Policy"/>.</param>
    public RedisAccessRules RateLimits(params string[] policies)
    {
        AccessNames.CheckPolicies(policies);
        return With(Leases, policies, policy => [$"~ratelimit:{policy}:*", "&*lease-wake:*"]);
    }

    /// <summary>
    /// Allows <see cref="ConsumerGroupOptions.MaxGroupConcurrency"/> and <see cref="ConsumerGroupOptions.MaxGroupRate"/>.
    /// </summary>
    /// <param name="groups">The names of the consumer groups.</param>
    public RedisAccessRules GroupLimits(params string[] groups)
    {
        AccessNames.Check(groups);
        return With(Leases, groups, group => [.. LimitsOf(group), "&*lease-wake:*"]);

        static IEnumerable<string> LimitsOf(string group)
            => Queue.GroupLimits.Policies.Select(policy => $"~{RedisRateLimiters.KeyOf(policy, group)}*");
    }

    /// <summary>Allows <c>RequireIdempotencyKey</c>.</summary>
    /// <param name="application">The <see cref="RedisCoordinationOptions.ApplicationName"/>, or that of the <c>IdempotencyOptions</c>.</param>
    public RedisAccessRules IdempotencyKeys(string application)
    {
        AccessNames.Check(application);
        return With(Strings, [application], name => [$"~idempotency:{StreamKeys.Escape(name)}:*"]);
    }

    /// <summary>Returns the rules on one line, for <c>ACL SETUSER NAME on &gt;PASSWORD</c> or an ACL file.</summary>
    public override string ToString()
    {
        var selectors = _grants
            .Distinct()
            .GroupBy(grant => grant.Commands, grant => grant.Pattern)
            .Select(patterns => $"({string.Join(' ', patterns)} {patterns.Key})");
        return string.Join(' ', selectors.Prepend(Connection));
    }

    /// <summary>Allows the keys <c>STREAM:KIND:TAG:ID</c>, which another package stores beside its stream.</summary>
    internal RedisAccessRules WithKeysBeside(string stream, string[] kinds)
    {
        AccessNames.CheckStreamWithKinds(stream, kinds);
        return With($"{Strings} {Hashes} {SortedSets}", kinds, kind => [$"~{stream}:{kind}:{{*"]);
    }

    /// <summary>Returns the patterns for the keys that contain the entries of a stream.</summary>
    private static string[] PartsOf(string stream) => [.. s_partitionTags.Select(tag => $"{stream}:{tag}"), stream];

    /// <summary>Returns the patterns with which the other keys of each part begin; see <see cref="StreamKeys"/>.</summary>
    private static string[] StemsOf(string stream)
    {
        // With UseNameAsKey, the whole name becomes the hash tag.
        var ownStem = HashTag.IndexIn(stream) >= 0 ? stream : $"{stream}:{{{stream}}}";
        return [.. s_partitionTags.Select(tag => $"{stream}:{tag}"), ownStem];
    }

    private static string[] KeysOf(string stream)
    {
        var others = StemsOf(stream).SelectMany(OtherKeysOf);
        return [.. PartsOf(stream).Concat(others).Select(key => $"~{key}")];

        // If the name itself is the stem, a wildcard after it would match longer names.
        IEnumerable<string> OtherKeysOf(string stem) => stem == stream
            ? s_endsOfStreamKeys.Select(end => $"{stem}:{end}")
            : [$"{stem}:*"];
    }

    private RedisAccessRules WithRecords(string[] names)
    {
        return With($"{Strings} {SortedSets}", names, PatternsOf)
            .Locks([.. names.Select(name => $"lock:{name}:{{")])
            .WithJobs([.. names.Select(RecordMigrations.JobNameOf)]);

        static string[] PatternsOf(string name) =>
        [
            .. s_partitionTags.Select(tag => $"~{name}:{tag}:*"),
            .. AccessNames.KindsOfRecordKeys.Select(kind => $"~{name}:{kind}:{{*"),
            $"~{name}:partitions",
            $"~index:{name}:{{*",
        ];
    }

    private RedisAccessRules WithStreams(string[] streams)
    {
        return With($"{Strings} {Hashes} {SortedSets} {Streams} {Queues} {Messages}", streams, PatternsOf)
            .With($"{Strings} {Hashes}", streams, SettingsOf)
            .With("+xsetid +xgroup|create +xgroup|createconsumer +xclaim +persist", streams, CopiesOf)
            .With("+zrange +zscore", streams, _ => [HoldsOfGroups]);

        static string[] PatternsOf(string stream) => [.. KeysOf(stream), $"&*stream-wake:{stream}", $"&*stream-wake:{stream}:{{*"];

        static string[] SettingsOf(string stream)
            => [$"~{stream}:partitions", $"~{StreamKeys.RetentionOf(stream)}", $"~{stream}:commits:*"];

        static string[] CopiesOf(string stream) => [.. StemsOf(stream).Select(stem => $"~{stem}:copy")];
    }

    private RedisAccessRules WithGroup(string group, string[] streams)
    {
        return WithStreams(streams)
            .With(Groups, streams, stream => [.. PartsOf(stream).Select(key => $"~{key}")])
            .With("+exists +get +getrange +getdel +set +sadd +sismember +smismember +pexpireat", streams, MarksOf)
            .With($"+del +pexpire {Hashes} {SortedSets} {Queues}", [StreamKeys.PrefixOfGroup(group)], prefix => [$"~{prefix}*"]);

        string[] MarksOf(string stream)
        {
            // A plain wildcard for the hash would match the marks of the stream 'STREAM:GROUP'.
            var anyHash = string.Concat(Enumerable.Repeat("[^:]", Mark.StoredHashLength));
            var mark = new MarkKey($"~handled:{{*}}:{stream}:{StreamKeys.Escape(group)}", anyHash);
            return [mark.Key, .. mark.Archives];
        }
    }

    private RedisAccessRules WithJobs(string[] names)
    {
        var rules = WithRecordsOfJobs(names).Locks([.. names.Select(name => $"job:{{default}}/{name}:")]);
        return names.Aggregate(rules, (all, name) => all.WithGroup(JobDefinition.GroupOf(name), [JobDefinition.StreamOf(name)]));
    }

    private RedisAccessRules WithRecordsOfJobs(string[] names)
    {
        string[] keys = [.. names.SelectMany(name => s_jobRecords.Select(type => $"{type}:{{default}}:{name}"))];
        return With($"{Strings} {SortedSets}", keys, key => [$"~{key}", $"~{key}:*", $"~index:{key}:*"])
            .Locks([.. keys.Select(key => $"lock:{key}:")])
            .With("+get +setnx", s_jobRecords, type => [$"~{type}:partitions"])
            .With(Leases, s_jobRecords, type => [$"%R~{type}:catalog:{{default}}:changes"]);
    }

    private RedisAccessRules WithLeaders(string[] names)
    {
        string[] leases = [.. names.Select(name => $"leader:{name}")];
        return With(Leases, leases, PatternsOf)
            .With("+get +getrange +set", leases, lease => [$"~{LeaseKeys.FencePrefixOf(lease)}:lease:0:{{*"]);

        static string[] PatternsOf(string lease)
        {
            var keys = LeaseKeys.Of(lease);
            return [$"~{keys.Lease}", $"~{keys.Queue}", $"~{keys.Fence}", "&*lease-wake:*"];
        }
    }

    /// <summary>Adds grants without checking their names, which may therefore contain wildcards.</summary>
    private RedisAccessRules With(string commands, string[] names, Func<string, string[]> patternsOf)
    {
        var added = names.SelectMany(patternsOf).Select(pattern => (commands, pattern));
        return new RedisAccessRules(User, [.. _grants, .. added]);
    }

    private RedisAccessRules WithFences(string[] prefixes)
        => With(
            "+get +getrange +set",
            prefixes,
            prefix => [$"~{LeaseKeys.FencePrefixOf(prefix)}*", $"~{LeaseKeys.FencePrefixOf("{" + prefix)}*"]);
}
