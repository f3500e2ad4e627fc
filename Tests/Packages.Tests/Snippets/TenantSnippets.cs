using System.Net;
using AspireRedis.Coordination;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Packages.Tests.Snippets;

/// <summary>Contains the code from docs/guides/tenants.md.</summary>
internal static class TenantSnippets
{
    public static async Task UseAsync(IHostApplicationBuilder builder, IEventPublisher events, Uri url)
    {
        #region configure
        // A redirect would drop the body, and cookies would pass from one tenant to another.
        var sockets = new SocketsHttpHandler { AllowAutoRedirect = false, UseCookies = false };
        builder.Services.AddSingleton(new HttpClient(sockets));
        builder.AddRedisCoordination()
            .ConfigureEvent<Webhook>(webhooks =>
            {
                webhooks.FairnessKey = webhook => webhook.TenantId;
                webhooks.OrderingKey = webhook => webhook.OrderId;
            })
            .AddHandler<Webhook, WebhookSender>("webhooks", group =>
            {
                group.MaxConcurrency = 200;
                group.MaxKeyConcurrency = 4;
                group.MaxKeyRate = 5;
                group.HandlerTimeout = TimeSpan.FromSeconds(10);
            });
        #endregion
        #region publish
        await events.PublishAsync(new Webhook("north", url, "order-7", "paid"));
        #endregion
    }
}

#region handler
[RedisName("webhook")]
public sealed record Webhook(string TenantId, Uri Url, string OrderId, string Status);

public sealed class WebhookSender(HttpClient http) : IEventHandler<Webhook>
{
    public async Task HandleAsync(Webhook message, EventContext context, CancellationToken cancellationToken)
    {
        // A webhook can arrive twice. The receiver recognizes it by its id.
        var body = new { Id = context.EventId, message.OrderId, message.Status };
        using var request = new HttpRequestMessage(HttpMethod.Post, message.Url) { Content = JsonContent.Create(body) };

        // The body of the reply is not read, because it may be huge.
        using var response = await http.SendAsync(request, HttpCompletionOption.ResponseHeadersRead, cancellationToken);
        if (response.StatusCode == HttpStatusCode.TooManyRequests)
        {
            var seconds = response.Headers.RetryAfter?.Delta?.TotalSeconds ?? 30;
            var delay = TimeSpan.FromSeconds(Math.Clamp(seconds, 1, 3600));
            throw new RetryLaterException(delay, RetryScope.FairnessKey);
        }

        response.EnsureSuccessStatusCode();
    }
}
#endregion
