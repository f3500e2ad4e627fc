using System.Globalization;
using Aspire.Hosting.Testing;
using AspireRedis.Harness;
using StackExchange.Redis;

namespace AspireRedis.Packages.Tests;

public sealed class PolyglotTests
{
    private const string Invoices = "events:invoice-issued:{default}";

    private static readonly TimeSpan s_startBound = TimeSpan.FromMinutes(5);

    [ProgramFact(RequiredProgram.NodeJs)]
    [Trait("Speed", "Long")]
    public async Task Node_service_gets_its_invoice_once_and_skips_the_entries_of_other_groups()
    {
        using var bound = new CancellationTokenSource(s_startBound);
        var builder = await DistributedApplicationTestingBuilder
            .CreateAsync<Projects.Polyglot_AppHost>([$"--Redis:Mode={RedisMode.Executable}"], bound.Token);
        await using var app = await builder.BuildAsync(bound.Token);
        await app.StartAsync(bound.Token);
        await app.ResourceNotifications.WaitForResourceHealthyAsync("storefront", bound.Token);
        await using var connection = await ConnectionMultiplexer.ConnectAsync((await app.GetConnectionStringAsync("redis"))!);
        var redis = connection.GetDatabase();
        await Eventually.TrueAsync(() => redis.KeyExistsAsync("storefront:invoiced"), "the invoice has arrived", s_startBound);

        var order = Assert.Single(await redis.StreamRangeAsync("events:order-placed:{default}"));
        Assert.Equal("order_id: 1024, user_id: 88, total_cost: 159.99", string.Join(", ", order.Values));
        var invoice = Assert.Single(await redis.StreamRangeAsync(Invoices));
        Assert.True(TimeOf(invoice) - TimeOf(order) >= 1990, "Billing has not waited for the storefront's lock.");

        await redis.StreamAddAsync(Invoices, invoice.Values);
        var last = await redis.StreamAddAsync(Invoices, [new("only_for_group", "other"), new("event_id", "new"), .. invoice.Values[1..]]);
        await Eventually.TrueAsync(
            async () => await redis.StreamGroupInfoAsync(Invoices) is [{ PendingMessageCount: 0 } group] && group.LastDeliveredId == last,
            "the storefront has acknowledged both entries");
        Assert.Equal(159.99, (double)await redis.StringGetAsync("storefront:invoiced"), precision: 2);
    }

    private static long TimeOf(StreamEntry entry) => long.Parse($"{entry.Id}".Split('-')[0], CultureInfo.InvariantCulture);
}
