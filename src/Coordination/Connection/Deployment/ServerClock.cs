using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Reads the clock of a primary, which all instances share.</summary>
internal static class ServerClock
{
    public static async Task<DateTimeOffset> ReadAsync(IDatabase database)
    {
        var time = await database.ExecuteAsync("TIME", [], CommandFlags.DemandMaster).ConfigureAwait(false);
        return DateTimeOffset.FromUnixTimeMilliseconds(((long)time[0] * 1000) + ((long)time[1] / 1000));
    }
}
