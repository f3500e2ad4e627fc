using System.Globalization;
using AspireRedis.Coordination;
using AspireRedis.Costs;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

if (args is not [var connectionString, var callerCounts, var warmUpSeconds, var seconds, .. var names])
{
    Console.Error.WriteLine("Costs CONNECTION_STRING CALLERS[,CALLERS] WARM_UP_SECONDS SECONDS WORKLOAD...");
    return 2;
}

var builder = WebApplication.CreateSlimBuilder();
builder.WebHost.UseUrls("http://127.0.0.1:0");
builder.Logging.ClearProviders();
builder.Configuration["ConnectionStrings:redis"] = connectionString;
builder.Configuration["Redis:ApplicationName"] = "costs";

// The processor time of Redis must not depend on the disk.
builder.Configuration["Redis:Health:RequireAppendOnlyFile"] = "false";
builder.Services.AddSingleton<UnfinishedWork>();
var redis = builder.AddRedisCoordination();
redis.Record<Account>(record => record.Index(Account.OfOwner));
redis.AddHandler<Paid, ReceiptHandler>("receipts");
redis.AddSaga<Payout>(saga => saga.Step<PayoutStep>("send"));

await using var app = builder.Build();
Requests.Map(app);
await app.StartAsync();
await using var meter = await Meter.ConnectAsync(connectionString, app.Services.GetRequiredService<UnfinishedWork>());
using var http = new HttpClient { BaseAddress = new Uri(app.Urls.Single()) };
foreach (var name in names)
{
    var workload = CreateWorkload(name);
    await workload.PrepareAsync();
    foreach (var callers in callerCounts.Split(',').Select(Number))
    {
        await meter.MeasureAsync(workload, callers, TimeSpan.FromSeconds(Number(warmUpSeconds)));
        var cost = await meter.MeasureAsync(workload, callers, TimeSpan.FromSeconds(Number(seconds)));
        cost.Print($"{name}.c{callers}");
    }

    await workload.VerifyAsync();
}

await app.StopAsync();
return 0;

static int Number(string text) => int.Parse(text, CultureInfo.InvariantCulture);

Workload CreateWorkload(string name) => name switch
{
    "read" => ActivatorUtilities.CreateInstance<Reads>(app.Services),
    "commit" => ActivatorUtilities.CreateInstance<Commits>(app.Services),
    "delivery" => ActivatorUtilities.CreateInstance<Deliveries>(app.Services),
    "step" => ActivatorUtilities.CreateInstance<SagaSteps>(app.Services),
    "request" => ActivatorUtilities.CreateInstance<Requests>(app.Services, http),
    "lock" => ActivatorUtilities.CreateInstance<Locks>(app.Services),
    _ => throw new ArgumentException($"There is no workload '{name}'."),
};
