using System.Security.Cryptography;
using System.Text;
using Wolverine;
using Wolverine.Postgresql;

namespace SqlShop;

internal static class Plumbing
{
    // The same as the Redis shop's Consumer:BatchDelay.
    private static readonly TimeSpan s_delay = TimeSpan.FromMilliseconds(100);

    public static void Listen(this WolverineOptions options, string queue)
        => options.ListenToPostgresqlQueue(queue).PollingInterval(s_delay).MaximumMessagesToReceive(500).UseDurableInbox();

    public static void HandleInBatches<TMessage>(this WolverineOptions options, Type handler)
    {
        options.Discovery.IncludeType(handler);
        options.BatchMessagesOf<TMessage>(batch => (batch.BatchSize, batch.TriggerTime) = (100, s_delay));
    }

    /// <summary>Adds the HTTP client for the other service, with retries and timeouts.</summary>
    public static void AddServiceClient(this WolverineOptions options, IConfiguration settings, string urlSetting)
    {
        options.Services.AddHttpClient(urlSetting, http =>
        {
            http.BaseAddress = new Uri(settings[urlSetting]!);
            http.DefaultRequestHeaders.Authorization = new("Bearer", settings["ServiceKey"]);
        }).RemoveAllLoggers().AddStandardResilienceHandler();
        options.Services.AddSingleton(services => services.GetRequiredService<IHttpClientFactory>().CreateClient(urlSetting));
    }

    public static void RequireServiceKey(this RouteHandlerBuilder endpoint, IConfiguration settings)
    {
        var expected = Encoding.UTF8.GetBytes($"Bearer {settings["ServiceKey"]}");
        endpoint.AddEndpointFilter(async (call, next) => CryptographicOperations.FixedTimeEquals(
            expected, Encoding.UTF8.GetBytes($"{call.HttpContext.Request.Headers.Authorization}")) ? await next(call) : Results.Unauthorized());
    }
}
