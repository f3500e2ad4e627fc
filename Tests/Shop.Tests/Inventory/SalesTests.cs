using AspireRedis.Contracts;
using AspireRedis.Inventory.Sales;

namespace AspireRedis.Shop.Tests.Inventory;

[Trait("Speed", "Fast")]
public sealed class SalesTests
{
    [Theory]
    [InlineData("1 2 3", 111, "")]
    [InlineData("1 1 2 1 2", 11, "")]
    [InlineData("3 3", 100, "1 2")]
    [InlineData("4 2 2 4", 1010, "1 3")]
    [InlineData("4 2 1 3 1 3", 1111, "")]
    public void Sales_figures_count_each_event_once_in_any_order(string arrivals, long sold, string missing)
    {
        long[] quantities = [1, 10, 100, 1000];
        var sales = ProductSales.None(generation: 0);

        foreach (var number in arrivals.Split(' ').Select(int.Parse))
        {
            sales = sales.Add(new ItemsSold("mug", number, quantities[number - 1]));
        }

        Assert.Equal(sold, sales.UnitsSold);
        Assert.Equal(missing, string.Join(' ', sales.Missing));
    }
}
