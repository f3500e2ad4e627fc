using AspireRedis.Client;
using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Notifications;
using AspireRedis.Regions;
using AspireRedis.ServiceDefaults;
using Microsoft.Extensions.Options;
using OpenTelemetry.Trace;

// Uses a web host only for /health, /alive and /dead-letters. The actual work comes from the stream.
var builder = WebApplication.CreateBuilder(args);
builder.AddServiceDefaults();
builder.AddRedisRegion();
builder.AddRedisCoordination();
var partitions = builder.AddShopPartitions();

builder.Services.AddOptions<MailOptions>().BindConfiguration("Mail").ValidateDataAnnotations().ValidateOnStart();
builder.Services.AddSingleton<MimeMessageFactory>();
var writesFiles = string.IsNullOrWhiteSpace(builder.Configuration["Mail:Smtp:Host"]);
if (writesFiles)
{
    builder.Services.AddSingleton<IMailTransport, PickupFolder>();
}
else
{
    builder.Services.AddSingleton<IMailTransport, SmtpTransport>();
}
builder.Services.ConfigureOpenTelemetryTracerProvider(tracing => tracing.AddSource(MailHandler.SourceName));
builder.Services.AddConsumerGroup<EmailRequested, MailHandler>(partitions.Email, "mailers", (options, provider) =>
{
    options.Durability = provider.GetRequiredService<IOptions<MailOptions>>().Value.Durability;
    // If the mail server is unavailable, the group retries for more than an hour.
    options.MaxDeliveries = 30;
    // Mail servers accept only a few connections from each client.
    options.MaxConcurrency = writesFiles ? 32 : 8;
    options.BindConsumer(provider);
});
builder.Services.AddStreamRetention(partitions.Email, (options, provider) => options.BindRetention(provider));

var app = builder.Build();
app.UseServiceDefaults();
app.MapDeadLetters().RequireAuthorization(Policies.Operators);
app.RunService();

// Without this declaration, the SDK makes the class public. The tests reference several services, whose public Program classes would
// conflict.
internal sealed partial class Program;
