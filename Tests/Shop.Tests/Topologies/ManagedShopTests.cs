using System.Net;
using AspireRedis.Harness;

namespace AspireRedis.Shop.Tests.Topologies;

/// <summary>Tests the shop on imitations of managed Redis services.</summary>
[Trait("Speed", "Long")]
public sealed class ManagedShopTests
{
    [ProgramTheory(RequiredProgram.Python)]
    [InlineData("elasticache")]
    [InlineData("elasticache-cluster")]
    [InlineData("amr-oss")]
    public async Task Shop_on_managed_Redis_sells_three_items_to_fifty_buyers_and_emails_the_winners(string profile)
    {
        await using var shop = await ShopSystem.StartManagedAsync(profile);
        var sku = await shop.NewProductAsync(stock: 3);

        var responses = await Task.WhenAll(Enumerable.Range(0, 50).Select(_ => shop.PostOrderAsync(OrderRequest.For(sku))));

        Assert.Equal(47, responses.Count(response => response.StatusCode == HttpStatusCode.Conflict));
        foreach (var placed in responses.Where(response => response.StatusCode != HttpStatusCode.Conflict))
        {
            var answer = (await placed.EnsureSuccessStatusCode().Content.ReadFromJsonAsync<OrderAnswer>())!;
            Assert.Equal("replica", answer.Durability);
            await shop.WaitForMailAsync(answer.OrderId);
        }
    }
}
