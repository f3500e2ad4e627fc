using System.Text.Json.Serialization;
using AspireRedis.Client;
using AspireRedis.Coordination;

var builder = WebApplication.CreateBuilder(args);
builder.AddRedisCoordination();   // Reads ConnectionStrings:redis, for example localhost:6379.
builder.Services.AddConsumerGroup<ItemTaken, Warehouse>(ItemTaken.Topic, "warehouse");
builder.Services.AddHealthChecks();
var app = builder.Build();
app.MapHealthChecks("/health");
if (app.Environment.IsDevelopment())
{
    app.MapDeadLetters();   // In production, add RequireAuthorization, because these endpoints can delete events.
}

var takeItem = RedisScript.Load<ItemTaken>("take-item");   // take-item.lua

app.MapPost("/items/{item}/take", async (
    string item, ILeaseProvider leases, StreamProducer producer, DurableWriter writer, CancellationToken cancellationToken) =>
{
    // Waiting requests get the lease in FIFO order. It is renewed until it is disposed.
    await using var lease = await leases.AcquireAsync($"lock:{item}", cancellationToken: cancellationToken);

    // Work that only one request may do at a time goes here, such as charging the customer.

    // One script updates the stock and appends the event, so a crash cannot separate them.
    using var taken = producer.PrepareAppend(ItemTaken.Topic, new ItemTaken(item));
    var left = (long)await writer.EvaluateAsync(
        takeItem, [$"item:{item}", taken.Stream], [lease.FencingToken, .. taken.Fields], Durability.Memory, cancellationToken);
    return left < 0 ? Results.Conflict() : Results.Ok(new { item, left, lease.FencingToken });
});
app.Run();

internal sealed record ItemTaken(string Item)
{
    public static StreamTopic<ItemTaken> Topic { get; } = new("items-taken", "item-taken", schemaVersion: 1, Contract.Default.ItemTaken);
}

[JsonSerializable(typeof(ItemTaken))]
internal sealed partial class Contract : JsonSerializerContext;

internal sealed class Warehouse(ILogger<Warehouse> logger) : IStreamHandler<ItemTaken>
{
    public Task<HandlerResult> HandleAsync(StreamMessage<ItemTaken> message, CancellationToken cancellationToken)
    {
        logger.LogInformation("{Item} was taken.", message.Value.Item);
        return Task.FromResult(HandlerResult.Handled);
    }
}
