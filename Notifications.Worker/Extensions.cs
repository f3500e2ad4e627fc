using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.WebDefaults;
using OpenTelemetry.Trace;

namespace AspireRedis.Notifications;

internal static class Extensions
{
    public static void AddApplicationServices(this IHostApplicationBuilder builder)
    {
        builder.Services.AddOptions<MailOptions>()
            .BindSettings("Mail")
            .ValidateDataAnnotations()
            .ValidateOnStart();
        builder.Services.AddSingleton<MimeMessageFactory>();
        builder.Services.AddPseudonyms();
        builder.Services.AddSingleton(typeof(IMailTransport), builder.WritesFiles() ? typeof(PickupFolder) : typeof(SmtpTransport));
        builder.Services.ConfigureOpenTelemetryTracerProvider(tracing => tracing.AddSource(MailHandler.SourceName));
    }

    /// <summary>Declares what this service stores in Redis, and which events it handles.</summary>
    public static void AddRecordsAndHandlers(this IHostApplicationBuilder builder)
    {
        var partitions = ShopPartitions.Parse(builder.Configuration[ShopPartitions.Setting]);
        var redis = builder.AddRedisCoordination().AddShopContracts(partitions);

        // A mail server accepts only a few connections from each client. If it is unavailable, the group retries for more than an hour.
        var concurrency = builder.WritesFiles() ? 32 : 8;
        redis.AddHandler<EmailRequested, MailHandler>("mailers", group => group.MaxConcurrency = concurrency);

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
    }

    private static bool WritesFiles(this IHostApplicationBuilder builder)
        => string.IsNullOrWhiteSpace(builder.Configuration["Mail:Smtp:Host"]);
}
