namespace AspireRedis.UpgradeService.Parts;

/// <summary>Rate limits of ten calls a day. Six are used before the kill, and the rest in the first check.</summary>
internal sealed class Limits : Part
{
    private static readonly TimeSpan s_day = TimeSpan.FromDays(1);
    private static readonly TimeSpan s_timeout = TimeSpan.FromSeconds(5);

    private static readonly RedisRateLimit[] s_inCode =
    [
        new TokenBucketLimit { Policy = "bucket", TokenLimit = 10, TokensPerPeriod = 1, ReplenishmentPeriod = s_day, DecisionTimeout = s_timeout },
        new SlidingWindowLimit { Policy = "sliding", PermitLimit = 10, Window = s_day, DecisionTimeout = s_timeout },
        new FixedWindowLimit { Policy = "fixed", PermitLimit = 10, Window = s_day, DecisionTimeout = s_timeout },
    ];

    public static string[] Settings { get; } =
    [
        "--RateLimits:configured:TokenLimit=10",
        "--RateLimits:configured:TokensPerPeriod=1",
        $"--RateLimits:configured:ReplenishmentPeriod={s_day}",
        $"--RateLimits:configured:DecisionTimeout={s_timeout}",
    ];

    public override RedisAccessRules Allow(RedisAccessRules rules) => rules.RateLimits("bucket", "sliding", "fixed", "configured");

    public override void Map(WebApplication app) => app.MapGet("/limited", () => "").RequireRateLimiting("configured");

    public override Task BeginAsync() => CallAsync(calls: 6, allowedInCode: 6, allowedByConfiguration: 6);

    public override Task FinishAsync()
    {
        var left = Run == 1 ? 4 : 0;

        // The upgrade steps of 0.2.0 say that configured limits count anew.
        return CallAsync(calls: 12, left, allowedByConfiguration: BeganWithFormat1 ? 10 : left);
    }

    private static async Task CallAsync(int calls, int allowedInCode, int allowedByConfiguration)
    {
        foreach (var limit in s_inCode)
        {
            await using var limiter = Get<IRateLimiters>().Create(limit, "ann");
            Expect($"the calls that the limit '{limit.Policy}' allows", allowedInCode, await CountAsync(calls, async () =>
            {
                using var lease = await limiter.AcquireAsync();
                return lease.IsAcquired;
            }));
        }

        Expect("the calls that the configured limit allows", allowedByConfiguration, await CountAsync(calls, async () =>
        {
            using var response = await Http.GetAsync("/limited");
            return response.IsSuccessStatusCode;
        }));
    }

    private static async Task<int> CountAsync(int calls, Func<Task<bool>> tryCallAsync)
    {
        var allowed = 0;
        for (var i = 0; i < calls; i++)
        {
            allowed += await tryCallAsync() ? 1 : 0;
        }

        return allowed;
    }
}
