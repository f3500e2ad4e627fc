using AspireRedis.Coordination;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace Patterns.Streams;

/// <summary>A publisher, and a consumer group that handles each event at least once.</summary>
internal static class StreamsSample
{
    public static async Task RunAsync(string connectionString)
    {
        var builder = Host.CreateApplicationBuilder();
        builder.Logging.SetMinimumLevel(LogLevel.Error);
        builder.Configuration["ConnectionStrings:redis"] = connectionString;

        var redis = builder.AddRedisCoordination().Configure(options => options.ApplicationName = "Patterns");
        redis.AddHandler<Parcel, ParcelHandler>("carriers", group =>
        {
            group.RetryDelay = TimeSpan.FromMilliseconds(100);
        });

        using var parcelsLeft = new CountdownEvent(3);
        builder.Services.AddSingleton(parcelsLeft);

        using var host = builder.Build();
        await host.StartAsync();

        var events = host.Services.GetRequiredService<IEventPublisher>();
        foreach (var town in new[] { "Bremen", "Kiel", "Ulm" })
        {
            await events.PublishAsync(new Parcel(town));
            Console.WriteLine($"Published {town}.");
        }

        var areHandled = parcelsLeft.Wait(TimeSpan.FromSeconds(30));
        await host.StopAsync();
        Console.WriteLine(areHandled ? "All are handled." : "Some are not handled.");
    }
}
