using AspireRedis.Coordination;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace Patterns.Sagas;

/// <summary>Runs each recipe of docs/guides/saga-recipes.md once.</summary>
internal static class SagasSample
{
    public static async Task RunAsync(string connectionString)
    {
        var builder = Host.CreateApplicationBuilder();
        builder.Logging.SetMinimumLevel(LogLevel.Warning);
        builder.Configuration["ConnectionStrings:redis"] = connectionString;
        builder.Services.AddSingleton<Bank>();
        var redis = builder.AddRedisCoordination().Configure(options => options.ApplicationName = "Patterns");
        Approval.AddTo(redis);
        Billing.AddTo(redis);
        FanOut.AddTo(redis);
        RemoteStep.AddToShop(redis);
        RemoteStep.AddToWarehouse(redis);
        using var host = builder.Build();
        await host.StartAsync();

        var id = Guid.NewGuid().ToString();
        await host.Services.GetRequiredService<IRedisStore>().WriteAsync(tx =>
        {
            tx.Start(id, new Expense(Amount: 80));
            tx.Signal<Expense>(id, new ExpenseReviewed(IsApproved: true));
            tx.Start(id, new Subscription(Price: 9));
            tx.Cancel<Subscription>(id, "The customer has left.");
            tx.Start(id, new Book(Chapters: 20, Deadline: DateTimeOffset.UtcNow.AddMinutes(1)));
            tx.Start(id, new Shipment(Sku: "sofa"));
        });

        var sagas = host.Services.GetRequiredService<ISagas>();
        await PrintEndAsync<Expense>(sagas, id);
        await PrintEndAsync<Subscription>(sagas, id);
        await PrintEndAsync<Book>(sagas, id);
        await PrintEndAsync<Shipment>(sagas, id);
        await host.StopAsync();
    }

    private static async Task PrintEndAsync<T>(ISagas sagas, string id)
        where T : class
    {
        var end = await sagas.WatchAsync<T>(id).LastAsync();
        Console.WriteLine($"{end.Name}: {end.Status}");
    }
}
