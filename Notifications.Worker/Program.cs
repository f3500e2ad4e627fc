using AspireRedis.Contracts;
using AspireRedis.Notifications;
using AspireRedis.ServiceDefaults;
using OpenTelemetry.Trace;

// Uses a web host only for /health and /alive. The actual work comes from the stream.
var builder = WebApplication.CreateBuilder(args);
builder.AddServiceDefaults();
builder.Services.AddOptions<MailOptions>()
    .BindConfiguration("Mail")
    .ValidateDataAnnotations()
    .ValidateOnStart();
builder.Services.AddSingleton<MimeMessageFactory>();
var writesFiles = string.IsNullOrWhiteSpace(builder.Configuration["Mail:Smtp:Host"]);
builder.Services.AddSingleton(typeof(IMailTransport), writesFiles ? typeof(PickupFolder) : typeof(SmtpTransport));
builder.Services.ConfigureOpenTelemetryTracerProvider(tracing => tracing.AddSource(MailHandler.SourceName));

var partitions = ShopPartitions.Parse(builder.Configuration[ShopPartitions.Setting]);
var redis = builder.AddRedisCoordination()
    .AddShopContracts(partitions)
    // If the mail server is unavailable, the group retries for more than an hour. A mail server accepts only a few
    // connections from each client.
    .AddHandler<EmailRequested, MailHandler>("mailers", group => group.MaxConcurrency = writesFiles ? 32 : 8);

if (builder.Environment.IsDevelopment())
{
    #region plain-email
    redis.Partition(partitions.Orders).Event<PlainEmail>(email => email.Recipient, options =>
    {
        options.Stream = "email_stream";
        options.AcceptsPlainEntries = true;
    });
    redis.AddHandler<PlainEmail, PlainEmailHandler>("mailers");
    #endregion
}

var app = builder.Build();
app.UseServiceDefaults();
app.RunService();

// Without this declaration, the SDK makes the class public. The tests reference several services, whose public Program classes would
// conflict.
internal sealed partial class Program;
