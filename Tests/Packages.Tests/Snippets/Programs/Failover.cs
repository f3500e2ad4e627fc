using AspireRedis.Coordination;

var builder = WebApplication.CreateBuilder(args);
builder.AddRedisCoordination()   // Reads ConnectionStrings:redis.
    .Configure(options => options.ApplicationName = "vouchers");
var app = builder.Build();

// This is the default level if Redis has replicas.
var durable = new RedisTransactionOptions { Durability = Durability.Replica };

app.MapPut("/vouchers/{id}", (string id, int euros, IRedisStore store) =>
    store.WriteAsync(tx => tx.Set(id, new Voucher(euros)), durable));
app.MapGet("/vouchers/{id}", (string id, IRedisStore store) => store.GetAsync<Voucher>(id));
app.Run();

[RedisName("voucher")]
internal sealed record Voucher(int Euros);
