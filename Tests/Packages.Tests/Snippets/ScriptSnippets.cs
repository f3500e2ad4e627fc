using AspireRedis.Coordination;

namespace AspireRedis.Packages.Tests.Snippets;

internal static class ScriptSnippets
{
    #region script
    internal sealed class Stock(IRedisCommands redis)
    {
        private static readonly RedisScript s_sell = RedisScript.Load<Stock>("sell");

        public async Task<int> SellAsync(string item, int quantity) => (int)await redis.EvaluateAsync(
            s_sell, [$"stock:{{{item}}}"], [quantity], new() { Locks = [$"lock:{{{item}}}"], Durability = Durability.Replica });
    }
    #endregion
}
