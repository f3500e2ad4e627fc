using AspireRedis.Coordination;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

var builder = Host.CreateApplicationBuilder(args);
var redis = builder.AddRedisCoordination().Configure(options => options.ApplicationName = "parcels");
redis.Record<Parcel>(record => record
    .StartsWith<ParcelSent>(_ => new Parcel(IsDelivered: false))
    .Fold<ParcelDelivered>((_, _) => new Parcel(IsDelivered: true)));

// Each parcel has a row with its own id.
var byCity = new RecordIndex<ParcelRow, string>("by-city", row => row.City);
redis.Record<ParcelRow>(record => record
    .Index(byCity)
    .Projects<Parcel>(parcel => parcel
        .StartsWith<ParcelSent>(e => new ParcelRow(e.Event.City, "on its way"))
        .On<ParcelDelivered>((row, _) => row with { Status = "delivered" })));

// All parcels for one city share a row. The first function returns its id.
redis.Record<CityTotal>(record => record
    .Projects<Parcel>(new CityTotal(Grams: 0), parcel => parcel
        .On<ParcelSent>(e => e.Event.City, (total, e) => new CityTotal(total.Grams + e.Event.Grams))));

using var host = builder.Build();
await host.StartAsync();

var store = host.Services.GetRequiredService<IRedisStore>();
var id = Guid.NewGuid();
await store.TransactAsync(tx => tx.AppendAsync<Parcel>(id, new ParcelSent("Oslo", 800)));
await store.TransactAsync(tx => tx.AppendAsync<Parcel>(id, new ParcelDelivered()));
await store.CatchUpAsync<Parcel>(id);

var page = await store.Query(byCity, "Oslo").ToPageAsync();
Console.WriteLine(page.Items[0].Value);
Console.WriteLine(await store.GetAsync<CityTotal>("Oslo"));
await host.StopAsync();

[RedisName("parcel")]
internal sealed record Parcel(bool IsDelivered);

[RedisName("parcel-sent")]
internal sealed record ParcelSent(string City, int Grams);

[RedisName("parcel-delivered")]
internal sealed record ParcelDelivered;

[RedisName("parcel-row")]
internal sealed record ParcelRow(string City, string Status);

[RedisName("city-total")]
internal sealed record CityTotal(int Grams);
