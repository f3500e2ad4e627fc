using AspireRedis.Client;
using AspireRedis.Coordination;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.Hosting;
using static AspireRedis.Packages.Tests.Snippets.EventSnippets;

namespace AspireRedis.Packages.Tests.Snippets;

/// <summary>Contains the code from the packages' README files that is not in a sample.</summary>
internal static class ClientSnippets
{
    public static void Consumers(WebApplicationBuilder builder)
    {
        #region configured-consumers
        builder.Services.AddConsumerGroup<OrderPlaced, PaymentHandler>(OrderPlaced.Topic, "payments", (options, provider) =>
        {
            options.BindConsumer(provider);   // Consumer:MaxConcurrency, Consumer:payments:MaxDeliveries, Consumer:Name, ...
        });
        // Streams:RetentionPeriod
        builder.Services.AddStreamRetention(OrderPlaced.Topic, (options, provider) => options.BindRetention(provider));
        #endregion
    }

    public static void Application(string[] args)
    {
        #region client
        var builder = WebApplication.CreateBuilder(args);
        builder.AddRedisCoordination();   // Reads ConnectionStrings:redis, for example localhost:6379.
        var app = builder.Build();
        app.MapHealthChecks("/health");
        app.MapDeadLetters().RequireAuthorization("operators");

        app.MapPost("/items/{item}/sell", async (string item, ILeaseProvider leases, CancellationToken cancellationToken) =>
        {
            await using var lease = await leases.AcquireAsync($"lock:{item}", cancellationToken: cancellationToken);
            // Only one request at a time works on this item, in all instances of the service.
        });
        #endregion
    }

    public static async Task WithoutContainerAsync(string connectionString)
    {
        #region without-container
        await using var redis = await RedisDeployment.ConnectAsync(connectionString);
        await using var leases = new RedisLeaseProvider(redis);
        await using var semaphores = new SemaphoreProvider(redis);
        var producer = new StreamProducer(redis, TimeProvider.System);
        #endregion
        _ = producer;
    }
}
