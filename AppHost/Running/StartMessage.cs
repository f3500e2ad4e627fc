namespace AspireRedis.AppHost;

/// <summary>The text that both <c>./run</c> and <c>dotnet run --project AppHost</c> print once the shop is healthy.</summary>
internal static class StartMessage
{
    public static string Create(IReadOnlyDictionary<string, string?> endpoints)
    {
        var orders = endpoints["ORDERS_URL"];
        var inventory = endpoints["INVENTORY_URL"];
        var dashboard = endpoints["DASHBOARD_URL"] ?? "off";
        var standby = !endpoints.TryGetValue("ORDERS_URL_STANDBY", out var standbyOrders) ? "" : $"""

              The standby region replicates the data. It rejects orders until you choose "Planned switch" on the dashboard:

                Shop page      {endpoints["PAGE_URL_STANDBY"]}
                Orders API     {standbyOrders}/scalar
                Inventory API  {endpoints["INVENTORY_URL_STANDBY"]}/scalar
                State          eng/region status

            """;
        return $$"""

              The shop is running.

                Shop page      {{endpoints["PAGE_URL"]}}
                Operations     {{orders}}/operations/
                Dashboard      {{dashboard}}
                Orders API     {{orders}}/scalar
                Inventory API  {{inventory}}/scalar
                Sent e-mails   {{endpoints["MAIL_DIR"]}}

              Order a chair:

                curl -X POST {{orders}}/orders -H 'Content-Type: application/json' -d '{"userId":"88","email":"a@example.org","lines":[{"sku":"chair","quantity":1}]}'
            {{standby}}
              Press Ctrl+C to stop the shop.

            """;
    }
}
