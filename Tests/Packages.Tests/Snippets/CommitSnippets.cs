using AspireRedis.Coordination;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Packages.Tests.Snippets;

/// <summary>Contains the code from docs/explanation/once.md that reads the result of a final commit.</summary>
internal static class CommitSnippets
{
    public static async Task SellAsync(EventContext context, string sku, ILogger logger, CancellationToken cancellationToken)
    {
        #region result
        var sale = await context.CommitAsync(tx => TrySellAsync(tx, sku), cancellationToken);
        if (sale.HasCommitted && !sale.Result)
        {
            logger.LogInformation("{Sku} is sold out.", sku);
        }
        #endregion
    }

    private static async Task<bool> TrySellAsync(IRedisTransaction tx, string sku)
    {
        if (await tx.GetAsync<Shelf>(sku) is not { Items: > 0 } shelf)
        {
            return false;
        }

        tx.Set(sku, new Shelf(shelf.Items - 1));
        return true;
    }

    [RedisName("shelf")]
    private sealed record Shelf(int Items);
}
