using System.Net;
using System.Net.Http.Json;
using AspireRedis.Contracts;

namespace AspireRedis.Shop.Tests.Support;

/// <summary>Contains the helpers that the <c>ContentionTests</c> of several tiers share.</summary>
public abstract class ContentionTestBase(ShopFixture fixture)
{
    private protected readonly ShopSystem _shop = fixture.Shop;

    private protected async Task AssertSoldOnceAsync(int buyers, int stock)
    {
        var sku = await _shop.NewProductAsync(stock);

        var accepted = await OrderAllAsync(Enumerable.Range(0, buyers)
            .Select(i => OrderRequest.For(sku, 1, $"buyer-{i}", $"buyer-{i}@{sku}.example.org")));

        Assert.Equal(stock, accepted.Count);
        Assert.Equal(stock, accepted.Values.Select(a => a.OrderId).Distinct().Count());
        Assert.Equal(0, await _shop.StockAsync(sku));
        foreach (var answer in accepted.Values)
        {
            await _shop.AssertConfirmedAndMailedOnceAsync(answer.OrderId);
        }
        await _shop.WaitForUnitsSoldAsync(sku, stock);
        await _shop.WaitUntilSettledAsync();
        // Only customers whose order was accepted receive an email.
        Assert.Equal(
            accepted.Keys.Select(order => order.Email).Order(),
            _shop.ReadMails().Select(mail => mail.To)
                .Where(to => to.EndsWith($"@{sku}.example.org", StringComparison.Ordinal)).Order());
        Assert.Equal(0, await _shop.StockAsync(sku));
        Assert.Equal(stock, await _shop.UnitsSoldAsync(sku));
    }

    /// <summary>
    /// Sends all orders concurrently. Each order must either be accepted, or be rejected because the product is out of stock.
    /// </summary>
    private protected async Task<IReadOnlyDictionary<OrderRequest, OrderAnswer>> OrderAllAsync(IEnumerable<OrderRequest> orders)
    {
        var answers = await Task.WhenAll(orders.Select(async order =>
        {
            using var response = await _shop.PostOrderAsync(order);
            if (response.StatusCode == HttpStatusCode.Created)
            {
                return (order, answer: await response.Content.ReadFromJsonAsync<OrderAnswer>());
            }
            await response.AssertProblemAsync(HttpStatusCode.Conflict, ProblemTypes.OutOfStock);
            return (order, null);
        }));
        return answers.Where(a => a.answer is not null).ToDictionary(a => a.order, a => a.answer!);
    }
}
