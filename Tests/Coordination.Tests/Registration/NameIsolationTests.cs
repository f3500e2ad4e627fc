using AspireRedis.AspNetCore.Idempotency;
using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using Microsoft.Extensions.Hosting;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Registration;

/// <summary>Tries each kind of name in <see cref="RedisAccessRules"/> against the keys of each other name.</summary>
public sealed class NameIsolationTests : IAsyncLifetime
{
    private static readonly string[] s_plainNames = ["sync", "sync-prices"];
    private static readonly string[] s_namesWithColon = [.. s_plainNames, "sync:prices"];

    private static readonly string[] s_triedNames =
    [
        .. s_namesWithColon, "syn", "sync:{own}", "sync:{own}:more", "events:sync", "events:sync:prices",
        "syn*", "syn?", "syn[c]", "sync:history", "sync:list", "sync:north", "sync:{default}", "sync:{own}:queue", "sync:{numbers:1}",
        "job", "leader", "leader:sync", "lock", "index", "index:sync", "events", "saga", "ratelimit", "group-rate", "outbox",
        "recurring-job-state", "recurring-job-queue", "recurring-job-sync", "dead", "queue", "state", "changes", "sync@v1", "sync:id",
    ];

    private static readonly Dictionary<string, Func<RedisAccessRules, string, RedisAccessRules>> s_kinds = new()
    {
        ["Histories"] = (rules, name) => rules.Histories(name),
        ["Projects"] = (rules, name) => rules.Projects(name, "unused"),
        ["Projects a source"] = (rules, name) => rules.Projects("unused", name),
        ["Sagas"] = (rules, name) => rules.Sagas(name),
        ["Handles a stream"] = (rules, name) => rules.Handles("prices", name),
        ["Handles in a group"] = (rules, name) => rules.Handles(name, "unused"),
        ["Jobs"] = (rules, name) => rules.Jobs(name),
        ["Outbox"] = (rules, name) => rules.Outbox(name),
        ["RateLimits"] = (rules, name) => rules.RateLimits(name),
        ["GroupLimits"] = (rules, name) => rules.GroupLimits(name),
        ["IdempotencyKeys"] = (rules, name) => rules.IdempotencyKeys(name),
    };

    private readonly HashSet<(string Name, string Key)> _keys = [];
    private OwnServers _servers = null!;
    private ConnectionMultiplexer _admin = null!;

    private IDatabase Redis => _admin.GetDatabase();

    private static RedisAccessRules Owner => new("owner");

    public async ValueTask InitializeAsync()
    {
        _servers = await OwnServers.StartAsync();
        var options = RedisConnectionString.Parse(_servers.ConnectionString);
        options.AllowAdmin = true;
        options.AsyncTimeout = (int)Eventually.DefaultBound.TotalMilliseconds;
        _admin = await ConnectionMultiplexer.ConnectAsync(options);
    }

    public async ValueTask DisposeAsync()
    {
        await _admin.DisposeAsync();
        await _servers.DisposeAsync();
    }

    [Fact]
    public async Task No_name_grants_a_key_of_another_name()
    {
        await CollectKeysAsync();
        List<string> reached = [];

        foreach (var name in s_triedNames)
        {
            foreach (var (kind, addRule) in s_kinds)
            {
                var keys = await FindForeignKeysAsync(name, addRule);
                reached.AddRange(keys.Select(key => $"{kind} '{name}' reaches {key}"));
            }
        }

        Assert.True(reached.Count == 0, string.Join('\n', reached));
        string[] expected = ["sync", "index", "events", "saga", "handled", "job", "leader", "ratelimit", "idempotency"];
        Assert.Superset(expected.ToHashSet(), _keys.Select(owned => owned.Key.Split(':')[0]).ToHashSet());
    }

    [Theory]
    [InlineData("job")]
    [InlineData("leader")]
    [InlineData("lock")]
    [InlineData("index")]
    [InlineData("events")]
    [InlineData("ratelimit")]
    [InlineData("recurring-job-state")]
    public void Record_cannot_have_the_first_part_of_the_library_keys_as_its_name(string name)
    {
        var refusal = Assert.Throws<ArgumentException>(() => Owner.Records(name));

        Assert.Contains($"'{name}', because the keys of the library begin with it", refusal.Message, StringComparison.Ordinal);
    }

    private async Task<IEnumerable<string>> FindForeignKeysAsync(string name, Func<RedisAccessRules, string, RedisAccessRules> addRule)
    {
        RedisAccessRules rules;
        try
        {
            rules = addRule(new RedisAccessRules("other"), name);
        }
        catch (ArgumentException) when (!s_plainNames.Contains(name))
        {
            return [];
        }

        await Redis.ExecuteAsync("ACL", ["SETUSER", "other", "reset", "on", .. rules.ToString().Split(' ')]);
        var foreign = _keys.Where(owned => owned.Name != name).Select(owned => owned.Key).ToList();
        var isReached = await Task.WhenAll(foreign.Select(MayUseAsync));
        return foreign.Where((_, index) => isReached[index]);
    }

    private async Task<bool> MayUseAsync(string key)
    {
        // Each selector that can change a key has one of these commands.
        string[][] commands = [["GET", key], ["HGET", key, "field"], ["XCLAIM", key, "group", "consumer", "0", "0"]];
        var replies = await Task.WhenAll(commands.Select(command => Redis.ExecuteAsync("ACL", ["DRYRUN", "other", .. command])));
        return replies.Any(reply => reply.ToString() == "OK");
    }

    private async Task CollectKeysAsync()
    {
        foreach (var name in s_namesWithColon)
        {
            await UseRecordAsync(name);
            await UseProjectionAsync(name);
            await UseStreamAsync(name);
            await UseLeaderAsync(name, name, Owner.Jobs(name));
            await UseLeaderAsync(name, $"outbox:{name}", Owner.Outbox(name));
            _keys.Add((name, $"{StoredRequest.PrefixOf(name, HashTag.Default)}:key:1"));
        }

        foreach (var name in s_plainNames)
        {
            await UseJobAsync(name);
            await UseSagaAsync(name);
            await UseRateLimitAsync(name, policy: name, Owner.RateLimits(name));
            await UseRateLimitAsync(name, policy: "group-rate", Owner.GroupLimits(name));
        }

        await UseStreamAsync("events:sync", events => Numbered.Partition(events, 2));
        await UseStreamAsync("events:sync:prices", events => events.UseNameAsKey = true);
        await UseStreamAsync("sync:{own}");
        await UseStreamAsync("sync:{own}:more");
    }

    private async Task UseRecordAsync(string name)
    {
        await using var host = await StartAsync(Owner.Histories(name).Publishes("credits"), app => app
            .ConfigureEvent<Credited>(events => events.Stream = "credits")
            .Record<Account>(record => record
                .Name(name)
                .StartsWith<Credited>(credited => new Account(credited.Amount))
                .Index(new OrderedIndex<Account, long>("all", account => account.Balance))));
        await host.Store.TransactAsync(tx => tx.AppendAsync<Account>("a", new Credited("a", 1), 0));
        await NoteKeysAsync(name);
    }

    private async Task UseProjectionAsync(string name)
    {
        await using var host = await StartAsync(Owner.Histories("notes").Publishes("events:audited").Projects(name, "notes"), app => app
            .Record<Numbered>(record => record.Name("notes").StartsWith<Audited>(_ => new Numbered(1)))
            .Record<Account>(record => record
                .Name(name)
                .Index(new OrderedIndex<Account>("all"))
                .Projects<Numbered>(new Account(0), notes => notes.On<Audited>((row, _) => row))));
        await host.Store.TransactAsync(tx => tx.AppendAsync<Numbered>("a", new Audited("a")));
        await Eventually.TrueAsync(async () => await host.Store.GetAsync<Account>("a") is not null, "the row exists");
        await NoteKeysAsync(name);
    }

    private async Task UseStreamAsync(string name, Action<EventOptions<Numbered>>? configure = null)
    {
        await using var host = await StartAsync(Owner.Handles("g", name), app => app
            .ConfigureEvent<Numbered>(events => events.Stream = name)
            .ConfigureEvent(configure ?? (_ => { }))
            .AddHandler<Numbered, Work>("g"));
        await host.Store.WriteAsync(tx => tx.Schedule(new Numbered(1), TimeSpan.FromHours(1)));
        await host.Events.PublishAsync(new Numbered(1));
        await UntilKeyExistsAsync("handled:*");
        await NoteKeysAsync(name);
    }

    private async Task UseLeaderAsync(string name, string service, RedisAccessRules rules)
    {
        await using var host = await StartAsync(rules, app => app.AddLeaderService<Work>(service));
        await UntilKeyExistsAsync("leader:*");
        await NoteKeysAsync(name);
    }

    private async Task UseJobAsync(string name)
    {
        await using var host = await StartAsync(
            Owner.Jobs(name), app => app.AddRecurringJob<Work>(name, cron: null, job => job.ShutdownTimeout = TimeSpan.Zero));
        var jobs = host.Get<IRecurringJobs>();
        await jobs.SetAsync(name, "north", "0 0 29 2 *");
        await jobs.RunNowAsync(name, "north");
        await UntilKeyExistsAsync("job:*");
        await NoteKeysAsync(name);
    }

    private async Task UseSagaAsync(string name)
    {
        await using var host = await StartAsync(Owner.Sagas(name), app => app.AddSaga<Account>(saga => saga.Name(name)));
        await host.Store.WriteAsync(tx => tx.Start("a", new Account(1)));
        await NoteKeysAsync(name);
    }

    private async Task UseRateLimitAsync(string name, string policy, RedisAccessRules rules)
    {
        await using var host = await StartAsync(rules, _ => { });
        var limit = new FixedWindowLimit
        {
            Policy = policy,
            PermitLimit = 1,
            Window = TimeSpan.FromHours(1),
            DecisionTimeout = TimeSpan.FromSeconds(5),
        };
        await using var limiter = host.Get<IRateLimiters>().Create(limit, name);
        using var permit = await limiter.AcquireAsync();
        await UntilKeyExistsAsync("ratelimit:*");
        await NoteKeysAsync(name);
    }

    /// <summary>Starts a service on the emptied server. Its user has only the given rules, which must therefore be sufficient.</summary>
    private async Task<TestHost> StartAsync(RedisAccessRules rules, Action<RedisCoordinationBuilder> configure)
    {
        await Redis.ExecuteAsync("FLUSHALL");
        await Redis.ExecuteAsync("ACL", "DELUSER", rules.User);
        var login = await _servers.Redis.AddUserAsync(rules);
        return await TestHost.StartAsync($"{_servers.ConnectionString},{login}", configure);
    }

    private async Task NoteKeysAsync(string name)
    {
        var keys = await ListKeysAsync("*");
        _keys.UnionWith(keys.Where(key => !IsShared(key)).Select(key => (name, key)));

        static bool IsShared(string key)
            => key.Split(':') is ["redis", ..] or ["recurring-job-state" or "recurring-job-declaration", "partitions" or "catalog", ..];
    }

    private Task UntilKeyExistsAsync(string pattern)
        => Eventually.TrueAsync(async () => await ListKeysAsync(pattern) is not [], $"a key matches {pattern}");

    private async Task<string[]> ListKeysAsync(string pattern) => (string[])(await Redis.ExecuteAsync("KEYS", pattern))!;

    private sealed class Work : BackgroundService, IRecurringJob, IEventHandler<Numbered>
    {
        public Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken) => ExecuteAsync(cancellationToken);

        public Task HandleAsync(Numbered message, EventContext context, CancellationToken cancellationToken)
            => context.CommitAsync(_ => Task.CompletedTask, cancellationToken);

        protected override Task ExecuteAsync(CancellationToken stoppingToken) => Task.Delay(Timeout.Infinite, stoppingToken);
    }
}
