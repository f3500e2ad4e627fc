// The application of RollingUpdateTests. Each symbol stands for a change of its code, and each build is a release.
using System.Text.Json;
using System.Text.Json.Serialization;
using AspireRedis.Coordination;
using Parcels;
#if REFACTORED
using CityTotal = Domain.CityFigures;
using Parcel = Domain.Shipment;
using ParcelSent = Domain.ShipmentSent;
using Receipt = Domain.Invoice;
using Billing = Domain.Invoicing;
#endif

var builder = WebApplication.CreateBuilder(args);
var redis = builder.AddRedisCoordination().Configure(options => options.ApplicationName = "Cinema");
redis.Record<Parcel>(record => record.StartsWith<ParcelSent>(sent => new Parcel(sent.Grams)));
redis.Record<CityTotal>(record => record.Projects<Parcel>(new CityTotal(new CityId(""), 0), parcel => parcel
    .On<ParcelSent>(e => e.Event.City, (total, e) => Add(total, e.Event))));
#if CHANGED_INDEX
var byCity = new RecordIndex<Receipt, string>("by-city", receipt => receipt.City.ToLowerInvariant());
#else
var byCity = new RecordIndex<Receipt, string>("by-city", receipt => receipt.City);
#endif
redis.Record<Receipt>(record => record.Index(byCity));
#if RENAMED_GROUP
redis.AddHandler<ParcelSent, Billing>("invoicing");
#else
redis.AddHandler<ParcelSent, Billing>("billing");
#endif
#if NEW_VERSION
redis.Record<CityTotal>(record => record.Version(2));
#endif

var app = builder.Build();
app.MapHealthChecks("/health");
#if UNRELATED
app.MapGet("/about", () => "Parcels");
#endif
app.MapPost("/parcels/{number}", async (int number, int grams, int firstMissing, IRedisStore store) =>
{
    var id = $"{number}";
    await store.TransactAsync(tx => tx.AppendAsync<Parcel>(id, new ParcelSent(id, "Oslo", grams)));

    // An instance with another version of the projection has updated only its own rows.
    for (var missing = firstMissing; missing <= number; missing++)
    {
        await store.CatchUpAsync<Parcel>($"{missing}");
    }

    var total = await store.GetAsync<CityTotal>("Oslo");
    return total!.Grams;
});
app.MapGet("/billed", async (IRedisStore store) =>
{
    var billed = 0;
    await foreach (var (_, receipt) in store.Query(byCity, "Oslo"))
    {
        billed += receipt.Grams;
    }

    return billed;
});
app.Run();

static CityTotal Add(CityTotal total, ParcelSent sent)
{
#if COUNTED_ROW
    // The build must outlast a read's wait of 5 s, as it does with many histories.
    Thread.Sleep(sent.Id == "0" ? 7000 : 0);
    total = total with { Count = total.Count + 1 };
#endif
    return total with { City = new CityId(sent.City), Grams = total.Grams + sent.Grams };
}

namespace Parcels
{
    [JsonConverter(typeof(CityIdConverter))]
    public readonly record struct CityId(string Value);

    public sealed class CityIdConverter : JsonConverter<CityId>
    {
        public override CityId Read(ref Utf8JsonReader reader, Type type, JsonSerializerOptions options) => new(reader.GetString()!);

        public override void Write(Utf8JsonWriter writer, CityId id, JsonSerializerOptions options) => writer.WriteStringValue(id.Value);
    }

    /// <summary>Adds the weight to the receipt, so that an event that is handled twice shows in the sum.</summary>
    public abstract class BillingHandler : ITransactionalHandler<ParcelSent>
    {
        public async Task HandleAsync(ParcelSent sent, IRedisTransaction tx, EventContext context)
        {
            var receipt = await tx.GetAsync<Receipt>(sent.Id) ?? new Receipt(sent.City, 0);
            tx.Set(sent.Id, receipt with { Grams = receipt.Grams + sent.Grams });
        }
    }
}

#if REFACTORED
namespace Domain
{
    [RedisName("parcel")]
    public sealed record Shipment(int Grams);

    [RedisName("parcel-sent")]
    public sealed record ShipmentSent(string Id, string City, int Grams);

    public sealed class Invoicing : BillingHandler;

#if !FORGOTTEN_NAME
    [RedisName("receipt")]
#endif
#if NEW_PROPERTY
    public sealed record Invoice(string City, int Grams, string Currency = "EUR");
#else
    public sealed record Invoice(string City, int Grams);
#endif

#if COUNTED_ROW
    [RedisName("city-total")]
    public sealed record CityFigures(CityId City, int Grams, int Count = 0);
#else
    [RedisName("city-total")]
    public sealed record CityFigures(CityId City, int Grams);
#endif
}
#else
namespace Parcels
{
    [RedisName("parcel")]
    public sealed record Parcel(int Grams);

    [RedisName("parcel-sent")]
    public sealed record ParcelSent(string Id, string City, int Grams);

    public sealed class Billing : BillingHandler;

    [RedisName("receipt")]
    public sealed record Receipt(string City, int Grams);

    [RedisName("city-total")]
    public sealed record CityTotal(CityId City, int Grams);
}
#endif
