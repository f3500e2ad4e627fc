using Microsoft.EntityFrameworkCore;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using SqlOutbox;

// Saves each sale and its event in one transaction of PostgreSQL. A leader service then publishes the events to a Redis stream, in order.
// Run: dotnet run --project samples/Sql.AppHost

var builder = Host.CreateApplicationBuilder(args);
builder.Logging.AddFilter("Microsoft.EntityFrameworkCore", LogLevel.None);
var redis = builder.AddRedisCoordination();
builder.Services.AddDbContextFactory<Shop>(options
    => options.UseNpgsql($"{builder.Configuration.GetConnectionString("postgres")};Database=sample_outbox"));
builder.Services.AddHostedService<Sales>();
redis.AddLeaderService<OutboxRelay>("outbox-relay", lease => lease.Ttl = TimeSpan.FromSeconds(2));
builder.Build().Run();
