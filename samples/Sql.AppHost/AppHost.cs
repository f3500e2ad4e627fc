// Starts PostgreSQL and two instances of each sample. Run: dotnet run --project samples/Sql.AppHost
using Microsoft.Extensions.Configuration;

var builder = DistributedApplication.CreateBuilder(args);
builder.PrintStartErrors().PrintAddresses();

var redis = builder.AddRedisServer("redis");

// PostgreSQL runs in a container. Without Docker or Podman, use your own server:
// dotnet run --project samples/Sql.AppHost -- --ConnectionStrings:postgres="Host=localhost;Username=postgres;Password=..."
IResourceBuilder<IResourceWithConnectionString> postgres = builder.Configuration.GetConnectionString("postgres") is null
    ? builder.AddPostgres("postgres")
    : builder.AddConnectionString("postgres");

foreach (var instance in new[] { 1, 2 })
{
    builder.AddDotnetProject($"fencing-{instance}", "../Sql/Sql.csproj")
        .WithArgs("fencing")
        .WithReference(redis).WithReference(postgres).WaitFor(redis).WaitFor(postgres);
    builder.AddDotnetProject($"outbox-{instance}", "../Sql/Sql.csproj")
        .WithArgs("outbox")
        .WithHttpEndpoint()
        .WithReference(redis).WithReference(postgres).WaitFor(redis).WaitFor(postgres);
}
builder.Build().Run();
