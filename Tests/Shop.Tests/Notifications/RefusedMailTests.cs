using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.Testing;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Shop.Tests.Notifications;

/// <summary>Tests Notifications.Worker with a mail server that rejects recipients, is slow, or lacks TLS.</summary>
public sealed class RefusedMailTests : IAsyncLifetime
{
    private readonly InMemoryRedis _redis = new(new FakeTimeProvider());
    private readonly LocalShop _shop;

    public RefusedMailTests() => _shop = new("", HostedService.Options(services => services.UseInMemoryRedis(_redis)));

    public ValueTask InitializeAsync() => ValueTask.CompletedTask;

    public async ValueTask DisposeAsync() => await _shop.DisposeAsync();

    [Fact]
    public async Task Email_to_an_unknown_mailbox_is_not_retried()
    {
        await using var smtp = new ScriptedSmtpServer("550 5.1.1 No such mailbox");
        await using var worker = await StartWorkerAsync(smtp);

        var orderId = await RequestAsync(worker, "gone@example.org");

        await _redis.AdvanceAsync(TimeSpan.FromHours(1));
        Assert.Contains($"The email about order {orderId} was not sent, because its recipient does not exist.",
            worker.Running.Output, StringComparison.Ordinal);
        Assert.Equal(1, smtp.AttemptsTo("gone@example.org"));
        Assert.DoesNotContain("gone@", worker.Running.Output, StringComparison.Ordinal);
        Assert.Empty(_redis.DeadLetters());
        var store = worker.Get<IRedisStore>();
        Assert.Null((await store.GetAsync<Recipient>(orderId))!.MailedAt);
        await _redis.AdvanceAsync(TimeSpan.FromDays(1));
        Assert.Null(await store.GetAsync<Recipient>(orderId));
    }

    [Theory]
    [InlineData("450 4.2.1 Mailbox busy")]
    [InlineData("554 5.7.1 Relay access denied")]
    [InlineData("550 5.1.8 Sender address rejected: domain not found")]
    [InlineData("550 relay not permitted")]
    public async Task Email_is_retried_after_a_rejection_that_is_unrelated_to_the_recipient(string reply)
    {
        await using var smtp = new ScriptedSmtpServer(reply);
        await using var worker = await StartWorkerAsync(smtp);

        var address = $"{Guid.NewGuid():N}@example.org";

        await RequestAsync(worker, address);

        await _redis.AdvanceAsync(TimeSpan.FromSeconds(1));
        Assert.Equal(2, smtp.AttemptsTo(address));
        Assert.Empty(_redis.DeadLetters());
    }

    [Fact]
    public async Task Lost_connection_does_not_put_the_last_reply_into_the_log()
    {
        await using var smtp = new ScriptedSmtpServer("250 2.1.5 <secret@example.org>... Recipient ok");
        await using var worker = await StartWorkerAsync(smtp);

        await RequestAsync(worker, "secret@example.org");

        await _redis.WaitUntilIdleAsync();
        Assert.Contains("closed the connection", worker.Running.Output, StringComparison.Ordinal);
        Assert.DoesNotContain("secret@", worker.Running.Output, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Relay_that_confirms_after_the_timeout_for_connecting_gets_one_copy()
    {
        await using var smtp = new ScriptedSmtpServer("250 fine") { ScanTime = TimeSpan.FromSeconds(3) };
        await using var worker = await StartWorkerAsync(smtp, KeyValuePair.Create("Mail__Smtp__Timeout", (string?)"00:00:02"));

        var orderId = await RequestAsync(worker, "anna@example.org");

        await _redis.AdvanceAsync(TimeSpan.FromSeconds(3));
        Assert.Single(smtp.Mails);
        Assert.NotNull((await worker.Get<IRedisStore>().GetAsync<Recipient>(orderId))!.MailedAt);
    }

    [Fact]
    public async Task Log_has_the_reason_when_the_port_has_no_TLS()
    {
        await using var smtp = new ScriptedSmtpServer("250 fine");
        await using var worker = await StartWorkerAsync(smtp, KeyValuePair.Create("Mail__Smtp__Security", (string?)"SslOnConnect"));

        await RequestAsync(worker, "anna@example.org");

        await _redis.WaitUntilIdleAsync();
        Assert.Matches(@"could not negotiate TLS \(Mail:Smtp:Security is SslOnConnect\): .*frame", worker.Running.Output);
    }

    /// <summary>Requests an email about a new order, and returns the order ID.</summary>
    private static async Task<string> RequestAsync(ServiceInstance worker, string address)
    {
        var orderId = ShopSystem.NewOrderId();
        await worker.Get<IRedisStore>().WriteAsync(tx =>
        {
            tx.Set(orderId, new Recipient(address));
            tx.Publish(new EmailRequested(orderId, "Your order", "Thank you."));
        });
        return orderId;
    }

    private Task<ServiceInstance> StartWorkerAsync(ScriptedSmtpServer smtp, params KeyValuePair<string, string?>[] settings)
        => _shop.StartAnotherAsync(ShopSystem.NotificationsWorker, [.. smtp.Settings, .. settings]);
}
