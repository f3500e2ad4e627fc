using AspireRedis.Coordination;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

var builder = Host.CreateApplicationBuilder(args);
builder.AddRedisCoordination().Configure(options => options.ApplicationName = "shop");
using var host = builder.Build();
await host.StartAsync();

var store = host.Services.GetRequiredService<IRedisStore>();
await store.WriteAsync(tx => tx.Set("sofa", new Stock(Available: 1)));
var results = await Task.WhenAll(BuyAsync("ann"), BuyAsync("bob"));
Console.WriteLine(string.Join(", ", results));
await host.StopAsync();

Task<string> BuyAsync(string buyer) => store.TransactAsync(async tx =>
{
    var stock = await tx.GetAsync<Stock>("sofa");
    if (stock is null || stock.Available == 0)
    {
        return "sold out";
    }

    tx.Set("sofa", new Stock(stock.Available - 1));
    tx.Publish(new SofaSold(buyer));
    return $"sold to {buyer}";
});

[RedisName("stock")]
internal sealed record Stock(int Available);

[RedisName("sofa-sold")]
internal sealed record SofaSold(string Buyer);
