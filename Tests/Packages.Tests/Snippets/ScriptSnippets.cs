using AspireRedis.Coordination;

namespace AspireRedis.Packages.Tests.Snippets;

internal static class ScriptSnippets
{
    #region script
    internal sealed class Stock(IRedisCommands redis)
    {
        private static readonly RedisScript s_sell = RedisScript.Load<Stock>("sell");

        public async Task<int> SellAsync(string item, int quantity)
        {
            var options = new ScriptOptions
            {
                Locks = [$"lock:{{{item}}}"],
                Durability = Durability.Replica,
            };
            var result = await redis.EvaluateAsync(s_sell, [$"stock:{{{item}}}"], [quantity], options);
            return (int)result;
        }
    }
    #endregion
}
