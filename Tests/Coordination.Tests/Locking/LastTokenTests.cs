using AspireRedis.Harness;
using Microsoft.Extensions.Time.Testing;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Locking;

/// <summary>Tests how long Redis keeps the last fencing token of each kind of lease.</summary>
public sealed class LastTokenTests(RedisFixture redis) : IClassFixture<RedisFixture>, IAsyncLifetime
{
    private static readonly TimeSpan s_retention = TimeSpan.FromMinutes(10);
    private static readonly TimeSpan s_queueMargin = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan s_hour = TimeSpan.FromHours(1);
    private static readonly LeaseOptions s_short = new() { Ttl = TimeSpan.FromSeconds(30), WaitTimeout = TimeSpan.FromMinutes(5) };
    private static readonly LeaseOptions s_long = s_short with { Ttl = s_hour };

    private readonly string _name = $"t{Guid.NewGuid():N}";
    private readonly FakeTimeProvider _clock = new();
    private readonly DateTime _start = DateTime.UtcNow;
    private TestClient _client = null!;

    public static TheoryData<string> Kinds => ["lease", "shared", "exclusive", "semaphore"];

    public async ValueTask InitializeAsync() => _client = await TestClient.ConnectAsync(redis.ConnectionString, _clock);

    public ValueTask DisposeAsync() => _client.DisposeAsync();

    [Theory]
    [MemberData(nameof(Kinds))]
    [Trait("Speed", "Fast")]
    public async Task Token_stays_for_ten_minutes_after_its_lease(string kind)
    {
        foreach (var options in new[] { s_long, s_short })
        {
            var lease = await ProviderOf(kind).AcquireAsync(_name, options);
            await AssertNeededForAsync(kind, options.Ttl);

            await lease.DisposeAsync();

            await AssertNeededForAsync(kind, TimeSpan.Zero, s_short.Ttl);
            Assert.Equal(lease.FencingToken, (long)await _client.Database.StringGetAsync(KeyOf(kind, "fence")));
        }
    }

    [Theory]
    [MemberData(nameof(Kinds))]
    [Trait("Speed", "Fast")]
    public async Task Lease_that_is_held_for_longer_keeps_its_token(string kind)
    {
        await using var lease = await ProviderOf(kind).AcquireAsync(_name, s_long);
        await _client.Database.KeyExpireAsync(KeyOf(kind, "fence"), s_retention);

        _clock.Advance(s_hour / 3);

        await Eventually.HoldsAsync(() => AssertNeededForAsync(kind, s_hour), "the renewal extends the token");
    }

    [Theory]
    [MemberData(nameof(Kinds))]
    [Trait("Speed", "Fast")]
    public async Task Token_outlives_the_queue_and_follows_the_next_holder(string kind)
    {
        var held = await ProviderOf(kind).AcquireAsync(_name, s_long);
        var waiting = RivalOf(kind).AcquireAsync(_name, s_short);
        await UntilQueuedAsync(kind, exists: true);
        await AssertNeededForAsync(kind, s_hour + s_queueMargin);

        await held.DisposeAsync();
        var next = await waiting.WaitAsync(Eventually.DefaultBound);
        await AssertNeededForAsync(kind, s_short.Ttl);

        await next.DisposeAsync();
        await AssertNeededForAsync(kind, TimeSpan.Zero, s_short.Ttl);
    }

    [Theory]
    [MemberData(nameof(Kinds))]
    [Trait("Speed", "Fast")]
    public async Task Waiter_that_leaves_shortens_the_token_only_to_the_holders_time(string kind)
    {
        await using var held = await ProviderOf(kind).AcquireAsync(_name, s_long);
        using var leaving = new CancellationTokenSource();
        var waiting = RivalOf(kind).AcquireAsync(_name, s_short, leaving.Token);
        await UntilQueuedAsync(kind, exists: true);

        await leaving.CancelAsync();

        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => waiting);
        await UntilQueuedAsync(kind, exists: false);
        await AssertNeededForAsync(kind, s_hour);
    }

    [Theory]
    [InlineData("shared")]
    [InlineData("semaphore")]
    [Trait("Speed", "Fast")]
    public async Task Holder_with_a_short_TTL_keeps_the_token_for_the_other_holders(string kind)
    {
        var provider = kind == "shared" ? _client.SharedLeases.Shared : _client.Semaphores.WithPermits(3);
        var first = await provider.AcquireAsync(_name, s_short);
        await using var longest = await provider.AcquireAsync(_name, s_long);
        await AssertNeededForAsync(kind, s_hour);

        await using var last = await provider.AcquireAsync(_name, s_short);
        await AssertNeededForAsync(kind, s_hour);

        await first.DisposeAsync();
        await AssertNeededForAsync(kind, s_hour);
    }

    [Theory]
    [MemberData(nameof(Kinds))]
    [Trait("Speed", "Fast")]
    public async Task Token_stays_until_a_clock_that_is_behind_has_passed_it(string kind)
    {
        var ahead = 3 * s_hour;
        var last = (long)(_start + ahead - DateTime.UnixEpoch).TotalMicroseconds;
        await _client.Database.StringSetAsync(KeyOf(kind, "fence"), last, s_retention);

        foreach (var options in new[] { s_short, s_long })
        {
            var lease = await ProviderOf(kind).AcquireAsync(_name, options);
            Assert.Equal(++last, lease.FencingToken);
            await AssertNeededForAsync(kind, ahead);

            await lease.DisposeAsync();
            await AssertNeededForAsync(kind, ahead);
        }
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Token_of_a_script_under_a_free_lock_stays_for_ten_minutes()
    {
        var script = RedisScript.FromText("token", "return fencing_token()");

        await _client.Commands.EvaluateAsync(script, [$"{_name}:data:{{default}}"], [], new() { Locks = [_name] });

        await AssertNeededForAsync("lease", TimeSpan.Zero);
    }

    [Fact]
    public async Task Hundred_thousand_released_locks_leave_no_key_for_over_eleven_minutes()
    {
        const string CountKeys = """
            local all, lasting = redis.call('KEYS', '*'), 0
            for _, key in ipairs(all) do
              local ttl = redis.call('TTL', key)
              if ttl < 0 or ttl > 660 then lasting = lasting + 1 end
            end
            return { #all, lasting }
            """;
        await using var server = await OwnServers.StartAsync();
        await using var client = await TestClient.ConnectAsync(server.ConnectionString);
        ILeaseProvider[] others = [client.SharedLeases.Shared, client.SharedLeases.Exclusive, client.Semaphores.WithPermits(2)];

        await Parallel.ForAsync(0, 100_000, new ParallelOptions { MaxDegreeOfParallelism = 50 }, async (number, token) =>
        {
            var provider = number < 3000 ? others[number % others.Length] : client.Leases;
            await using var lease = await provider.AcquireAsync($"lock:order:{number}", cancellationToken: token);
        });

        var counts = await client.Database.ScriptEvaluateAsync(CountKeys);
        Assert.Equal((100_000, 0), ((int)counts[0], (int)counts[1]));
    }

    /// <summary>Asserts that the token expires ten minutes after a time, which counts from some point in this test.</summary>
    private async Task AssertNeededForAsync(string kind, TimeSpan min, TimeSpan? max = null)
    {
        var ttl = await _client.Database.KeyTimeToLiveAsync(KeyOf(kind, "fence"));
        var rounding = TimeSpan.FromSeconds(1);
        var elapsed = DateTime.UtcNow - _start;
        Assert.InRange(ttl!.Value - s_retention, min - elapsed - rounding, (max ?? min) + rounding);
    }

    private Task UntilQueuedAsync(string kind, bool exists)
        => Eventually.TrueAsync(async () => await _client.Database.KeyExistsAsync(KeyOf(kind, "queue")) == exists, "the queue changes");

    private RedisKey KeyOf(string kind, string part) => kind switch
    {
        "lease" => LeaseKeys.Of(_name).Companion(part),
        "semaphore" => new LeaseKeys(_name).Companion($"semaphore:{part}"),
        _ => new LeaseKeys(_name).Companion($"shared:{part}"),
    };

    private ILeaseProvider RivalOf(string kind) => ProviderOf(kind == "shared" ? "exclusive" : kind);

    private ILeaseProvider ProviderOf(string kind) => kind switch
    {
        "lease" => _client.Leases,
        "shared" => _client.SharedLeases.Shared,
        "exclusive" => _client.SharedLeases.Exclusive,
        _ => _client.Semaphores.WithPermits(1),
    };
}
