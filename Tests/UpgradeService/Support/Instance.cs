namespace AspireRedis.UpgradeService.Support;

/// <summary>The effects of one piece of work, in their order. A repeated effect shows as a repeated word.</summary>
[RedisName("trail")]
internal sealed record Trail(string Words);

/// <summary>The running service, and its place in the upgrade.</summary>
internal static class Instance
{
    public const string Format1 = "format-1";
    public const string Checkout = "checkout";

#if FORMAT_1
    public const string Release = Format1;
#elif FORMAT_2
    public const string Release = "format-2";
#elif FORMAT_3
    public const string Release = "format-3";
#elif FORMAT_4
    public const string Release = "format-4";
#else
    public const string Release = Checkout;
#endif

    /// <summary>Gets or sets a value indicating whether this is the service that gets killed. Only there does work hang or fail.</summary>
    public static bool IsFirstLife { get; set; }

    /// <summary>Gets or sets the number of the latest check, from 1.</summary>
    public static int Run { get; set; }

    public static IServiceProvider Services { get; set; } = null!;

    /// <summary>Gets a client of this instance. Its host name is the same for all instances, as behind a load balancer.</summary>
    public static HttpClient Http { get; } = new(new SocketsHttpHandler { UseProxy = false })
    {
        DefaultRequestHeaders = { Host = "localhost" },
    };

    public static IRedisStore Store => Get<IRedisStore>();

    /// <summary>Gets the time until the short deadlines, which must pass during the first check.</summary>
    public static TimeSpan Soon => TimeSpan.FromSeconds(45);

    /// <summary>Gets the options of transactions that compete with the start of all workers.</summary>
    public static RedisTransactionOptions Patience => new() { Timeout = TimeSpan.FromSeconds(60) };

    public static bool BeganWithFormat1 => Notes.Of("first release") is [Format1];

    public static T Get<T>()
        where T : notnull
        => Services.GetRequiredService<T>();

    /// <summary>In the first life, the work stays here until the kill.</summary>
    public static async Task HangAsync(string name)
    {
        if (IsFirstLife)
        {
            Notes.Add("hangs", name);
            await Task.Delay(Timeout.Infinite);
        }
    }

    /// <summary>In the first life, the work fails here.</summary>
    public static void Fail(string name, Exception? failure = null)
    {
        if (IsFirstLife)
        {
            Notes.Add("fails", name);
            throw failure ?? new HttpRequestException("The other system is down.");
        }
    }

    public static async Task AddWordAsync(this IRedisTransaction tx, string id, object word)
    {
        var trail = await tx.GetAsync<Trail>(id);
        tx.Set(id, new Trail($"{trail?.Words} {word}".Trim()));
    }

    public static async Task<string> TrailOfAsync(string id)
    {
        var trail = await Store.GetAsync<Trail>(id);
        return trail?.Words ?? "";
    }

    public static async Task<string[]> WordsOfAsync(string id)
    {
        var words = await TrailOfAsync(id);
        return words.Split(' ', StringSplitOptions.RemoveEmptyEntries);
    }
}
