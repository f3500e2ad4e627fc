namespace AspireRedis.UpgradeService.Parts;

internal sealed record Payment(string Name, int Amount = 5);

internal sealed record Reply(int Status, string Text, bool IsReplayed);

/// <summary>Idempotent requests: answered, refused, and killed before and after their commits.</summary>
internal sealed class Requests : Part
{
    private static string[] Names => ["answered", "refused", "hangs", "commits-and-hangs", .. Numbers(1, Run).Select(run => $"check-{run}")];

    public static async Task<Reply> PostAsync(string name, int amount = 5)
    {
        using var request = new HttpRequestMessage(HttpMethod.Post, "/payments?via=web");
        request.Content = JsonContent.Create(new Payment(name, amount));
        request.Headers.Add("Idempotency-Key", name.PadRight(40, '0'));
        using var response = await Http.SendAsync(request);
        var text = $"{response.Headers.Location} {response.Content.Headers.ContentType} {await response.Content.ReadAsStringAsync()}";
        return new Reply((int)response.StatusCode, text, response.Headers.Contains("Idempotent-Replayed"));
    }

    public override RedisAccessRules Allow(RedisAccessRules rules) => rules.IdempotencyKeys("service");

    public override void Map(WebApplication app) => app.MapPost("/payments", PayAsync).RequireIdempotencyKey();

    public override async Task BeginAsync()
    {
        foreach (var name in new[] { "answered", "refused" })
        {
            var reply = await PostAsync(name);
            Expect($"the first status of the request '{name}'", StatusOf(name), reply.Status);
            Notes.Add($"response {name}", reply.Text);
        }

        _ = PostAsync("hangs");
        _ = PostAsync("commits-and-hangs");
        await UntilNotedAsync("hangs", "request", "committed request");
    }

    public override async Task FinishAsync()
    {
        foreach (var name in Names)
        {
            await RepeatAsync(name);
        }

        var changed = await PostAsync("answered", amount: 6);
        Expect("the status of a key with other content", 422, changed.Status);
    }

    public override async Task VerifyAsync()
    {
        foreach (var name in Names)
        {
            Expect($"the effects of the request '{name}'", 5, await TrailOfAsync($"request-{name}"));
            Expect($"the ids of the request '{name}'", 1, Notes.Of($"request {name}").Distinct().Count());
        }
    }

    private static int StatusOf(string name) => name == "refused" ? 402 : 201;

    private static async Task RepeatAsync(string name)
    {
        // The killed instance holds its keys for a while.
        Reply? reply = null;
        await EventuallyAsync($"the status of the request '{name}'", StatusOf(name), async () =>
        {
            reply = await PostAsync(name);
            return reply.Status;
        });

        var isNew = name == $"check-{Run}" || (name == "hangs" && Run == 1);
        Expect($"the request '{name}' is replayed", !isNew, reply!.IsReplayed);
        Notes.Add($"response {name}", reply.Text);
        Expect($"the response to '{name}'", Notes.Of($"response {name}")[0], reply.Text);
    }

    private static async Task<IResult> PayAsync(Payment payment, IIdempotentRequest request)
    {
        Notes.Add($"request {payment.Name}", request.Id);
        if (payment.Name == "hangs")
        {
            await HangAsync("request");
        }

        var result = await request.CommitAsync(async tx =>
        {
            await tx.AddWordAsync($"request-{payment.Name}", payment.Amount);
            return payment.Name == "refused"
                ? Results.Json(new { why = "über" }, statusCode: 402)
                : Results.Created($"/payments/{request.Id}", new { receipt = payment.Name, at = DateTimeOffset.UtcNow });
        });
        if (payment.Name == "commits-and-hangs")
        {
            await HangAsync("committed request");
        }

        return result;
    }
}
