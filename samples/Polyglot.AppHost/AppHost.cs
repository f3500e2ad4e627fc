// A Node.js service places an order, and a C# service answers with an invoice. This needs Node.js 26 or newer, and npm.
// Run: dotnet run --project samples/Polyglot.AppHost, and read the console log of "storefront" on the dashboard.
var builder = DistributedApplication.CreateBuilder(args);
builder.PrintStartErrors().PrintAddresses();

var redis = builder.AddRedisServer("redis");

builder.AddDotnetProject("billing", "../Polyglot/Polyglot.csproj")
    .WithReference(redis)
    .WaitFor(redis);

builder.AddNodeApp("storefront", "../Polyglot.Node", "storefront.mjs")
    .WithReference(redis)
    .WaitFor(redis);

builder.Build().Run();
