using Polyglot;

// Answers the orders of samples/Polyglot.Node. Run: dotnet run --project samples/Polyglot.AppHost
var builder = Host.CreateApplicationBuilder(args);

#region declaration
builder.AddRedisCoordination()
    .Configure(options => options.ApplicationName = "Polyglot")
    .ConfigureEvent<OrderPlaced>(options => options.AcceptsPlainEntries = true)
    .AddHandler<OrderPlaced, Billing>("billing");
#endregion

builder.Build().Run();
