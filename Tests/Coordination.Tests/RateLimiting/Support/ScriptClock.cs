using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>
/// Runs a limit's script at a simulated time. The class modifies the script so that it reads the time from two keys instead of the server's
/// clock. It also prevents keys from expiring during the test.
/// </summary>
internal sealed class ScriptClock(IDatabase database, TimedRateLimit limit, string key)
{
    private const string Time = "redis.call('TIME')";
    private const string Seconds = "script-clock:seconds";
    private const string Microseconds = "script-clock:microseconds";
    private const string Expiry = "math.ceil(";

    private readonly string _text = limit.Script.Text.Contains(Time, StringComparison.Ordinal)
        ? limit.Script.Text.Replace(Time, $"redis.call('MGET', '{Seconds}', '{Microseconds}')", StringComparison.Ordinal)
            .Replace($"'%d', {Expiry}", $"'%d', 3600000 + {Expiry}", StringComparison.Ordinal)
            .Replace($"redis.call('PEXPIRE', key, {Expiry}", $"redis.call('PEXPIRE', key, 3600000 + {Expiry}", StringComparison.Ordinal)
        : throw new InvalidOperationException("The script no longer contains the expected call that reads the clock.");

    public Answer Ask(long now, int permits, RedisValue last = default, int extraPermits = 0)
    {
        database.StringSet([new(Seconds, now / 1_000_000), new(Microseconds, now % 1_000_000)], flags: CommandFlags.FireAndForget);
        var arguments = limit.Arguments(permits, last.IsNull ? RedisValue.EmptyString : last, extraPermits);
        var reply = database.ScriptEvaluate(_text, [key], arguments);
        var decision = RateLimitDecision.Read(reply);
        return new Answer(decision.IsPermitted ? 1 : decision.IsReserved ? 2 : 0, decision.Remaining,
            (long)decision.RetryAfter.GetValueOrDefault().TotalMicroseconds, (long)decision.Reset!.Value.TotalMicroseconds,
            decision.Ticket);
    }

    internal sealed record Answer(int Outcome, long Remaining, long RetryAfter, long Reset, RedisValue Ticket);
}
