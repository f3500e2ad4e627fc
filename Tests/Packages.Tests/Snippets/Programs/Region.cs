using AspireRedis.Coordination;
using AspireRedis.Regions;

var builder = WebApplication.CreateBuilder(args);
builder.Configuration.AddJsonFile("regions.json");
builder.AddRedisRegion();         // Reads the section Regions. Call it first.
builder.AddRedisCoordination()   // Reads ConnectionStrings:redis.
    .Configure(options => options.ApplicationName = "vouchers");
var app = builder.Build();

var inBothRegions = new RedisTransactionOptions { Durability = Durability.Region };

app.MapPut("/vouchers/{id}", (string id, int euros, IRedisStore store) =>
    store.WriteAsync(tx => tx.Set(id, new Voucher(euros)), inBothRegions));
app.Run();

[RedisName("voucher")]
internal sealed record Voucher(int Euros);
