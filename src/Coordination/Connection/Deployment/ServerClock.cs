using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Reads the time from a Redis primary, so that all instances use the same clock.</summary>
internal static class ServerClock
{
    public static async Task<DateTimeOffset> ReadAsync(IDatabase database)
    {
        var time = await database.ExecuteAsync("TIME", [], CommandFlags.DemandMaster).ConfigureAwait(false);
        return DateTimeOffset.FromUnixTimeMilliseconds(((long)time[0] * 1000) + ((long)time[1] / 1000));
    }
}
