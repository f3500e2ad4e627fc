using AspireRedis.Coordination;

namespace AspireRedis.Packages.Tests.Snippets;

internal static class HistoryOrderSnippets
{
    public static void ShareOneStream(RedisCoordinationBuilder redis)
    {
        #region one-stream
        redis.ConfigureEvent<WalletOpened>(options => options.Stream = "events:wallet")
            .ConfigureEvent<Deposited>(options => options.Stream = "events:wallet")
            .ConfigureEvent<Spent>(options => options.Stream = "events:wallet");
        #endregion
    }

    [RedisName("wallet-opened")]
    public sealed record WalletOpened(string WalletId);

    [RedisName("deposited")]
    public sealed record Deposited(string WalletId, decimal Amount);

    [RedisName("spent")]
    public sealed record Spent(string WalletId, decimal Amount);
}
