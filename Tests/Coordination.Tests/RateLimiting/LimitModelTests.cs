using AspireRedis.Harness;
using FsCheck;
using FsCheck.Fluent;

namespace AspireRedis.Coordination.Tests.RateLimiting;

/// <summary>Tests each rate limit script against a model of its guarantees, with random calls at random times.</summary>
[Trait("Speed", "Fast")]
public sealed class LimitModelTests(RedisFixture redis) : IClassFixture<RedisFixture>, IAsyncLifetime
{
    // An arbitrary server time in microseconds.
    private const long Start = 1_764_400_000_123_456;

    private static readonly Config s_config = Config.QuickThrowOnFailure.WithMaxTest(30);
    private static int s_keys;
    private TestClient? _client;

    public async ValueTask InitializeAsync()
        => _client = await TestClient.ConnectAsync(redis.ConnectionString, configure: o => o.SyncTimeout = 60_000);

    public async ValueTask DisposeAsync() => await _client!.DisposeAsync();

    [Fact]
    public void Token_bucket_matches_the_reference_model()
        => Check.One(s_config, Prop.ForAll(Buckets(), bucket =>
        {
            var (limit, calls) = bucket;
            var period = limit.ReplenishmentPeriod.Ticks / 10;
            var clock = Clock(limit);
            var given = new List<(long At, int Permits)>();
            var now = Start;

            // The definition of a token bucket: no interval grants more permits than a full bucket plus the tokens replenished in that
            // interval.
            bool Conforms(long at, int permits)
            {
                Int128 sum = permits;
                for (var i = given.Count - 1; i >= 0; i--)
                {
                    sum += given[i].Permits;
                    if (sum * period > ((Int128)limit.TokenLimit * period) + ((Int128)(at - given[i].At) * limit.TokensPerPeriod))
                    {
                        return false;
                    }
                }
                return permits <= limit.TokenLimit;
            }

            foreach (var (wait, wanted) in calls)
            {
                now += wait % (2 * period);
                var permits = Math.Min(wanted, limit.TokenLimit);
                var answer = clock.Ask(now, permits);
                Assert.Equal(Conforms(now, permits), answer.Outcome == 1);
                if (answer.Outcome == 1)
                {
                    given.Add((now, permits));
                }
                else
                {
                    Assert.True(Conforms(now + answer.RetryAfter, permits), "RetryAfter is too early");
                    Assert.False(Conforms(now + answer.RetryAfter - 1, permits), "RetryAfter is too late");
                }
                Assert.InRange(answer.Remaining, 0, limit.TokenLimit);
                Assert.True(answer.Remaining == 0 || Conforms(now, (int)answer.Remaining), "Remaining is too high");
                Assert.True(answer.Remaining == limit.TokenLimit || !Conforms(now, (int)answer.Remaining + 1), "Remaining is too low");
                Assert.True(Conforms(now + answer.Reset, limit.TokenLimit), "Reset is too early");
            }
        }));

    [Fact]
    public void Fixed_window_grants_its_limit_and_the_next_window_starts_on_first_use()
        => Check.One(s_config, Prop.ForAll(Windows(), window =>
        {
            var (permitLimit, length, _, calls) = window;
            var limit = new FixedWindowLimit { Policy = "fixed", PermitLimit = permitLimit, Window = TimeSpan.FromMicroseconds(length) };
            var clock = Clock(limit);
            var (now, start, used) = (Start, 0L, 0);
            foreach (var (wait, wanted) in calls)
            {
                now += wait % length;
                var permits = Math.Min(wanted, permitLimit);
                if (now - start >= length)
                {
                    (start, used) = (now, 0);
                }
                var fits = used + permits <= permitLimit;
                var answer = clock.Ask(now, permits);
                Assert.Equal(fits, answer.Outcome == 1);
                used += fits ? permits : 0;
                Assert.Equal(permitLimit - used, answer.Remaining);
                Assert.Equal(fits ? 0 : start + length - now, answer.RetryAfter);
                Assert.Equal(start + length - now, answer.Reset);
            }
        }));

    [Fact]
    public void Sliding_window_never_exceeds_its_limit_and_lags_by_at_most_one_segment()
        => Check.One(s_config, Prop.ForAll(Windows(), window =>
        {
            var (permitLimit, length, segments, calls) = window;
            var limit = new SlidingWindowLimit
            {
                Policy = "sliding", PermitLimit = permitLimit, Window = TimeSpan.FromMicroseconds(length), Segments = segments,
            };
            // The segment length is rounded up to whole microseconds. The window covers this number of segments plus one.
            var latest = (length + segments - 1) / segments * (segments + 1);
            var clock = Clock(limit);
            var given = new List<(long At, int Permits)>();
            var now = Start;
            int Within(long at, long time) => given.Where(g => g.At > at - time).Sum(g => g.Permits);
            foreach (var (wait, wanted) in calls)
            {
                now += wait % length;
                var permits = Math.Min(wanted, permitLimit);
                var answer = clock.Ask(now, permits);
                if (answer.Outcome == 1)
                {
                    given.Add((now, permits));
                    Assert.True(Within(now, length) <= permitLimit, "a window granted more permits than the limit");
                }
                else
                {
                    Assert.True(Within(now, latest) + permits > permitLimit, "a request was rejected, although the window had permits left");
                    Assert.InRange(answer.RetryAfter, 1, latest);
                    Assert.True(Within(now + answer.RetryAfter, length) + permits <= permitLimit, "RetryAfter is too early");
                }
                Assert.InRange(permitLimit - answer.Remaining, Within(now, length), Within(now, latest));
            }
        }));

    [Fact]
    public void Greedy_callers_can_use_at_least_98_percent_of_a_sliding_window_limit()
    {
        var limit = new SlidingWindowLimit { Policy = "greedy", PermitLimit = 37, Window = TimeSpan.FromSeconds(10) };
        var clock = Clock(limit);
        var permitted = 0;
        var now = Start;
        while (now < Start + 200_000_000)
        {
            var answer = clock.Ask(now, 1);
            permitted += answer.Outcome;
            now += answer.Outcome == 1 ? 1 : answer.RetryAfter;
        }
        Assert.InRange(permitted, 37 * 19.6, 37 * 20);
    }

    [Theory]
    [InlineData(-3_600_000_000)]
    [InlineData(-5_000_000)]
    [InlineData(-40_000)]
    public void Setting_the_clock_back_grants_no_extra_permits_and_recovers_within_a_window(long skew)
    {
        TimedRateLimit[] limits =
        [
            new TokenBucketLimit { Policy = "back", TokenLimit = 10, TokensPerPeriod = 10 },
            new FixedWindowLimit { Policy = "back", PermitLimit = 10, Window = TimeSpan.FromSeconds(1) },
            new SlidingWindowLimit { Policy = "back", PermitLimit = 10, Window = TimeSpan.FromSeconds(1) },
        ];
        foreach (var limit in limits)
        {
            var clock = Clock(limit);
            Assert.Equal(1, clock.Ask(Start, 10).Outcome);
            var answer = clock.Ask(Start + skew, 10);
            Assert.Equal(0, answer.Outcome);
            Assert.InRange(answer.RetryAfter, 1, 1_100_000);
            Assert.Equal(1, clock.Ask(Start + skew + 1_100_000, 10).Outcome);
        }
    }

    [Fact]
    public void Setting_the_clock_forward_grants_at_most_one_extra_window_of_permits()
    {
        TimedRateLimit[] limits =
        [
            new TokenBucketLimit { Policy = "forward", TokenLimit = 10, TokensPerPeriod = 10 },
            new FixedWindowLimit { Policy = "forward", PermitLimit = 10, Window = TimeSpan.FromSeconds(1) },
            new SlidingWindowLimit { Policy = "forward", PermitLimit = 10, Window = TimeSpan.FromSeconds(1) },
        ];
        foreach (var limit in limits)
        {
            var clock = Clock(limit);
            Assert.Equal(1, clock.Ask(Start, 10).Outcome);
            Assert.Equal(1, clock.Ask(Start + 3_600_000_000, 10).Outcome);
            Assert.Equal(0, clock.Ask(Start + 3_600_000_000, 1).Outcome);
        }
    }

    [Fact]
    public void Reservation_can_be_returned_only_if_no_later_reservation_exists()
    {
        var clock = Clock(new TokenBucketLimit { Policy = "reserved", TokenLimit = 2, TokensPerPeriod = 1 });
        Assert.Equal(1, clock.Ask(Start, 2).Outcome);
        var first = clock.Ask(Start, 1, "1");
        Assert.Equal((2, 1_000_000), (first.Outcome, first.RetryAfter));
        var second = clock.Ask(Start, 1, "1");
        Assert.Equal((2, 2_000_000), (second.Outcome, second.RetryAfter));

        Assert.Equal(0, clock.Ask(Start, -1, first.Ticket).Outcome);
        Assert.Equal(1, clock.Ask(Start + 300_000, -1, second.Ticket).Outcome);

        Assert.Equal(1_700_000, clock.Ask(Start + 300_000, 1).RetryAfter);
        Assert.Equal(1, clock.Ask(Start + 400_000, -1, first.Ticket).Outcome);
        Assert.Equal(600_000, clock.Ask(Start + 400_000, 1).RetryAfter);
    }

    [Fact]
    public void Unused_permits_can_be_returned_until_their_window_ends()
    {
        TimedRateLimit[] limits =
        [
            new FixedWindowLimit { Policy = "unused", PermitLimit = 10, Window = TimeSpan.FromSeconds(1) },
            new SlidingWindowLimit { Policy = "unused", PermitLimit = 10, Window = TimeSpan.FromSeconds(1) },
        ];
        foreach (var limit in limits)
        {
            var clock = Clock(limit);
            var taken = clock.Ask(Start, 7);
            Assert.Equal(1, clock.Ask(Start + 500_000, -3, taken.Ticket).Outcome);
            Assert.Equal(6, clock.Ask(Start + 500_000, 0).Remaining);
            Assert.Equal(0, clock.Ask(Start + 2_000_000, -3, taken.Ticket).Outcome);
            Assert.Equal(10, clock.Ask(Start + 2_000_000, 0).Remaining);
        }
    }

    [Fact]
    public void Permits_returned_to_a_sliding_window_are_not_credited_twice()
    {
        var clock = Clock(new SlidingWindowLimit { Policy = "segment", PermitLimit = 10, Window = TimeSpan.FromSeconds(1) });
        clock.Ask(Start, -3, clock.Ask(Start, 7).Ticket);
        Assert.Equal(1, clock.Ask(Start + 500_000, 6).Outcome);

        Assert.Equal(4, clock.Ask(Start + 1_200_000, 0).Remaining);
    }

    [Fact]
    public void Sliding_window_is_empty_after_all_permits_were_returned()
    {
        var clock = Clock(new SlidingWindowLimit { Policy = "returned", PermitLimit = 10, Window = TimeSpan.FromSeconds(1) });
        clock.Ask(Start, -7, clock.Ask(Start, 7).Ticket);

        Assert.Equal(1, clock.Ask(Start, 10).Outcome);
    }

    [Fact]
    public void Rejected_caller_succeeds_after_another_process_returns_its_unused_permits()
    {
        TimedRateLimit[] limits =
        [
            new TokenBucketLimit { Policy = "extra", TokenLimit = 100, TokensPerPeriod = 1 },
            new FixedWindowLimit { Policy = "extra", PermitLimit = 100, Window = TimeSpan.FromMinutes(1) },
            new SlidingWindowLimit { Policy = "extra", PermitLimit = 100, Window = TimeSpan.FromMinutes(1) },
        ];
        foreach (var limit in limits)
        {
            var clock = Clock(limit);
            Assert.Equal(90, clock.Ask(Start, 1, extraPermits: 50).Remaining);
            Assert.Equal(1_200_000, clock.Ask(Start, 100).RetryAfter);
            Assert.InRange(clock.Ask(Start + 2_000_000, 100).RetryAfter, 8_000_000, 60_000_000);
        }
    }

    private static Gen<List<(long Wait, int Permits)>> Calls()
        => from calls in Gen.Choose(1, 40).SelectMany(n => Gen.ListOf(
               from wait in Gen.Frequency((3, Gen.Constant(0)), (2, Gen.Choose(1, 5)), (6, Gen.Choose(1, 2_000_000_000)))
               from permits in Gen.Frequency((4, Gen.Constant(1)), (2, Gen.Choose(1, 20)))
               select ((long)wait, permits), n))
           select calls.ToList();

    private static Arbitrary<(TokenBucketLimit Limit, List<(long Wait, int Permits)> Calls)> Buckets()
        => (from tokenLimit in Gen.Choose(1, 20)
            from tokens in Gen.Choose(1, 30)
            from period in Gen.Choose(10_000, 5_000_000)
            from calls in Calls()
            select (new TokenBucketLimit
            {
                Policy = "bucket", TokenLimit = tokenLimit, TokensPerPeriod = tokens,
                ReplenishmentPeriod = TimeSpan.FromMicroseconds(period),
            }, calls)).ToArbitrary();

    private static Arbitrary<(int Limit, long Window, int Segments, List<(long Wait, int Permits)> Calls)> Windows()
        => (from limit in Gen.Choose(1, 30)
            from window in Gen.Choose(50_000, 5_000_000)
            from segments in Gen.Choose(1, 50)
            from calls in Calls()
            select (limit, (long)window, segments, calls)).ToArbitrary();

    private ScriptClock Clock(TimedRateLimit limit) => new(_client!.Database, limit, $"model:{Interlocked.Increment(ref s_keys)}");
}
