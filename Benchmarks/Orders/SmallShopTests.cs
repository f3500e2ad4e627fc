using System.Security.Cryptography;
using System.Text.Json;
using AspireRedis.LocalServers;

namespace AspireRedis.Benchmarks.Orders;

/// <summary>The behavioural tests that both the peer and its twin must pass before they are measured.</summary>
internal sealed class SmallShopTests(SmallShop shop, HttpClient customer)
{
    public static async Task RunAsync(SmallShop shop)
    {
        using var customer = new HttpClient();
        var tests = new SmallShopTests(shop, customer);
        await tests.LastItemsAreSoldOnceAsync();
        await tests.KeyPlacesOneOrderAsync();
        await tests.RefusedBasketReservesNothingAsync();
        await tests.DeclinedOrderReturnsItsItemsAsync();
        await tests.ServicesNeedTheirKeyAsync();
        await tests.ReservationWithoutAnOrderEndsAsync();
    }

    private async Task LastItemsAreSoldOnceAsync()
    {
        await shop.AddProductAsync("last", new(10, OnHand: 3));

        var answers = await Task.WhenAll(Enumerable.Range(0, 30).Select(number => OrderAsync($"last-{number}", new Line("last"))));

        Expect((3, 27), (answers.Count(answer => answer.Status == 201), answers.Count(answer => answer.Status == 409)));
        await shop.SettleAsync(3);
        await ExpectProductAsync("last", new(10, OnHand: 0, Sold: 3));
    }

    private async Task KeyPlacesOneOrderAsync()
    {
        await shop.AddProductAsync("twice", new(10, OnHand: 50));

        var answers = await Task.WhenAll(Enumerable.Range(0, 10).Select(_ => OrderAsync("twice", new Line("twice", 2, ExpectedPrice: 10))));

        var answer = answers.Distinct().Single();
        Expect((201, 20m), (answer.Status, answer.Total));
        Expect(422, (await OrderAsync("twice", new Line("twice", 3))).Status);
        await ExpectMailAsync(answer, "is confirmed");
        await ExpectProductAsync("twice", new(10, OnHand: 48, Sold: 2));
    }

    private async Task RefusedBasketReservesNothingAsync()
    {
        await shop.AddProductAsync("plenty", new(10, OnHand: 50));
        await shop.AddProductAsync("scarce", new(10, OnHand: 1));

        foreach (var line in new Line[] { new("scarce", 2), new("scarce", ExpectedPrice: 9), new("unknown") })
        {
            Expect(409, (await OrderAsync("basket", new("plenty"), line)).Status);
        }

        Expect(400, (await OrderAsync("basket", new Line("plenty", 0))).Status);
        Expect(new(10, OnHand: 50), await shop.GetProductAsync("plenty"));
    }

    private async Task DeclinedOrderReturnsItsItemsAsync()
    {
        await shop.AddProductAsync("dear", new(10_001, OnHand: 1));

        var answer = await OrderAsync("dear", new Line("dear"));

        await ExpectMailAsync(answer, "is rejected");
        await ExpectProductAsync("dear", new(10_001, OnHand: 1));
    }

    private async Task ServicesNeedTheirKeyAsync()
    {
        var id = Guid.NewGuid();
        using var reservation = await customer.PostAsJsonAsync<Line[]>($"{shop.Inventory.BaseAddress}reservations/{id}", [new("plenty")]);
        using var closure = await customer.PutAsync($"{shop.Orders}/{id}/closure", content: null);

        Expect((401, 401), ((int)reservation.StatusCode, (int)closure.StatusCode));
    }

    private async Task ReservationWithoutAnOrderEndsAsync()
    {
        var hash = SHA256.HashData("""["alice","orphan"]"""u8);
        var url = $"/reservations/{new Guid(hash.AsSpan(0, 16))}";
        await shop.AddProductAsync("orphan", new(10, OnHand: 5));

        using var reserved = await shop.Inventory.PostAsJsonAsync<Line[]>(url, [new("orphan", 2)]);
        using var changed = await shop.Inventory.PostAsJsonAsync<Line[]>(url, [new("orphan", 3)]);

        Expect(422, (int)changed.StatusCode);
        Expect(2, (await shop.GetProductAsync("orphan")).Reserved);
        await ExpectProductAsync("orphan", new(10, OnHand: 5));
        Expect(409, (await OrderAsync("orphan", new Line("orphan", 2))).Status);
    }

    private async Task<Answer> OrderAsync(string key, params Line[] lines)
    {
        using var body = JsonContent.Create(new { userId = "alice", email = "alice@example.org", lines });
        body.Headers.Add("Idempotency-Key", key);
        using var response = await customer.PostAsync(shop.Orders, body);
        var json = await response.Content.ReadFromJsonAsync<JsonElement>();
        if (!response.IsSuccessStatusCode)
        {
            return new Answer((int)response.StatusCode);
        }
        return new Answer((int)response.StatusCode, json.GetProperty("orderId").GetString(), json.GetProperty("total").GetDecimal());
    }

    private async Task ExpectMailAsync(Answer order, string subject)
    {
        var file = Path.Combine(shop.Mails.Outbox, $"{order.OrderId}.eml");
        await Poll.UntilAsync(_ => Task.FromResult(File.Exists(file) ? null : "no file"), TimeSpan.FromMinutes(1), "the email is written");
        var mail = await File.ReadAllLinesAsync(file);
        Expect((true, true), (mail.Contains("To: alice@example.org"), mail.Contains($"Subject: Your order {order.OrderId} {subject}")));
        await shop.SettleAsync(1);
    }

    private Task ExpectProductAsync(string sku, SmallProduct expected)
    {
        return Poll.UntilAsync(FindDifferenceAsync, TimeSpan.FromMinutes(2), $"{shop.GetType().Name} has {expected}");

        async Task<string?> FindDifferenceAsync(CancellationToken cancellationToken)
        {
            var actual = await shop.GetProductAsync(sku);
            return actual == expected ? null : $"{actual}";
        }
    }

    private void Expect<T>(T expected, T actual)
    {
        if (!EqualityComparer<T>.Default.Equals(expected, actual))
        {
            throw new InvalidOperationException($"Expected {expected}, but {shop.GetType().Name} has {actual}.");
        }
    }

    private sealed record Line(string Sku, int Quantity = 1, decimal? ExpectedPrice = null);

    private sealed record Answer(int Status, string? OrderId = null, decimal Total = 0);
}
