using System.Collections.Concurrent;
using System.Net;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Playwright;
using static Microsoft.Playwright.Assertions;

namespace AspireRedis.Pages.Tests;

/// <summary>Tests that the page requeues a compensated event only after an explicit confirmation.</summary>
public sealed class CompensationTests(Chromium chromium) : IClassFixture<Chromium>
{
    private const string Stream = "events:shipping";

    private readonly Warehouse _warehouse = new();

    [Fact]
    public async Task Script_must_confirm_each_kind_of_requeue()
    {
        await using var host = await StartAsync("a", "b", "c");
        var a = await IdOfAsync(host, "a");
        var b = await IdOfAsync(host, "b");
        var changes = new { orderId = "edited" };

        await host.ActAsync("dead-letters/requeue", new { stream = Stream, id = a }, HttpStatusCode.Conflict);
        await host.ActAsync("dead-letters/requeue", new { stream = Stream, id = b, changes }, HttpStatusCode.Conflict);
        var counted = await host.QueryAsync($"dead-letters?stream={Stream}&compensated=true");
        var batch = await host.ActAsync("dead-letters/requeue-all", new { stream = Stream });

        Assert.Equal(3, counted.GetProperty("count").GetInt32());
        Assert.Equal((1, 3), (batch.GetProperty("count").GetInt32(), batch.GetProperty("skipped").GetInt32()));
        await ShippedAsync("plain");

        await host.ActAsync("dead-letters/requeue", new { stream = Stream, id = a, evenIfCompensated = true });
        await host.ActAsync("dead-letters/requeue", new { stream = Stream, id = b, changes, evenIfCompensated = true });
        await host.ActAsync("dead-letters/requeue-all", new { stream = Stream, evenIfCompensated = true });

        await ShippedAsync("a", "c", "edited", "plain");
        Assert.Equal(3, host.Actions.Count(line => line.Contains("\"evenIfCompensated\":true", StringComparison.Ordinal)));
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Operator_sees_which_events_are_compensated_and_must_confirm_their_requeue()
    {
        await using var host = await StartAsync("a", "b", "c");
        await using var tab = await OpenPage.SignInAsync(chromium, host);
        var rows = tab.Page.Locator("tbody tr");
        await tab.Link("Events").ClickAsync();
        await Expect(rows).ToHaveCountAsync(4);
        await Expect(tab.Row("Compensated")).ToHaveCountAsync(3);

        await tab.Button("Requeue all dead").ClickAsync();
        await tab.ShowsAsync("Compensated: 3 dead letters. A give-up handler has run");
        await tab.AssertAccessibleAsync();
        await tab.TakePictureAsync("compensated");
        await tab.AnswerAsync("Requeue only the others");
        await tab.ShowsAsync("Requeued 1 dead letter. Skipped 3 compensated dead letters.");
        await ShippedAsync("plain");

        var requeue = tab.Page.GetByRole(AriaRole.Button, new() { Name = "Requeue", Exact = true });
        await tab.Row("orderId: a").GetByRole(AriaRole.Button).ClickAsync();
        await requeue.ClickAsync();
        await tab.AnswerAsync("Go back");
        Assert.Single(host.Actions);
        await requeue.ClickAsync();
        await tab.AnswerAsync("Requeue anyway");
        await Expect(rows).ToHaveCountAsync(2);

        await tab.Row("orderId: b").GetByRole(AriaRole.Button).ClickAsync();
        await tab.AnswerAsync("Edit and requeue");
        await tab.AnswerAsync("Edit it anyway");
        await tab.Page.GetByLabel("orderId").FillAsync("edited");
        await tab.AnswerAsync("Requeue with changes");
        await Expect(rows).ToHaveCountAsync(1);

        await tab.Button("Requeue all dead").ClickAsync();
        await tab.AnswerAsync("Requeue the compensated too");
        await ShippedAsync("a", "c", "edited", "plain");
    }

    private static async Task<string?> IdOfAsync(PageHost host, string orderId)
        => (await host.ListAsync($"events?state=dead&stream={Stream}")).Single(letter => letter.Field("orderId") == orderId).Text("id");

    /// <summary>Starts a service with a compensated dead letter for each order, and with an ordinary one for the order "plain".</summary>
    private async Task<PageHost> StartAsync(params string[] orderIds)
    {
        var host = await PageHost.StartAsync(configure: services => services.AddSingleton(_warehouse).AddRedisCoordinationCore()
            .ConfigureEvent<ParcelOrdered>(options => options.Stream = Stream)
            .ConfigureEvent<LetterOrdered>(options => options.Stream = Stream)
            .AddHandler<ParcelOrdered, Parcels>("shipping")
            .AddHandler<LetterOrdered, Letters>("shipping"));
        await Task.WhenAll(orderIds.Select(id => host.Publisher.PublishAsync(new ParcelOrdered(id))));
        await host.Publisher.PublishAsync(new LetterOrdered("plain"));
        await Eventually.TrueAsync(
            async () => (await host.Get<IDeadLetters>().CountAsync(Stream)).Count == orderIds.Length + 1, "the group has given up");
        _warehouse.IsOpen = true;
        return host;
    }

    private Task ShippedAsync(params string[] orderIds)
        => Eventually.TrueAsync(() => _warehouse.Shipped.Order().SequenceEqual(orderIds), $"{string.Join(", ", orderIds)} are shipped");

    [RedisName("parcel-ordered")]
    private sealed record ParcelOrdered(string OrderId);

    [RedisName("letter-ordered")]
    private sealed record LetterOrdered(string OrderId);

    private sealed class Warehouse
    {
        public bool IsOpen { get; set; }

        public ConcurrentQueue<string> Shipped { get; } = [];

        public Task ShipAsync(string orderId)
        {
            Shipped.Enqueue(IsOpen ? orderId : throw new PermanentFailureException("The warehouse is closed."));
            return Task.CompletedTask;
        }
    }

    private sealed class Parcels(Warehouse warehouse) : IEventHandler<ParcelOrdered>, IGiveUpHandler<ParcelOrdered>
    {
        public Task HandleAsync(ParcelOrdered message, EventContext context, CancellationToken cancellationToken)
            => warehouse.ShipAsync(message.OrderId);

        public Task HandleGiveUpAsync(ParcelOrdered message, EventContext context, string reason, CancellationToken cancellationToken)
            => Task.CompletedTask;
    }

    private sealed class Letters(Warehouse warehouse) : IEventHandler<LetterOrdered>
    {
        public Task HandleAsync(LetterOrdered message, EventContext context, CancellationToken cancellationToken)
            => warehouse.ShipAsync(message.OrderId);
    }
}
