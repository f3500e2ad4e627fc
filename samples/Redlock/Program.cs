using AspireRedis.Coordination;
using OpenTelemetry;

// One contender for a lock on several independent servers. samples/Redlock.AppHost starts the servers and three contenders.

var builder = WebApplication.CreateBuilder(args);
builder.Logging.AddFilter("Microsoft.AspNetCore", LogLevel.Warning);

// Reads ConnectionStrings:locks. A server that has restarted may have lost its leases, so it grants none until MaxTtl has passed.
builder.Services.AddRedlock("locks", options => options.MaxTtl = Contender.Ttl);
builder.Services.AddSingleton<Contender>();
builder.Services.AddHostedService(services => services.GetRequiredService<Contender>());

builder.Services.AddOpenTelemetry()
    .WithTracing(tracing => tracing.AddSource(CoordinationDiagnostics.Name))
    .WithMetrics(metrics => metrics.AddMeter(CoordinationDiagnostics.Name))
    .WithLogging(_ => { }, logging => logging.IncludeFormattedMessage = true)
    .UseOtlpExporter();

var app = builder.Build();
app.MapGet("/", (Contender contender) => new { contender.FencingToken, contender.LacksMajority });
app.Run();
