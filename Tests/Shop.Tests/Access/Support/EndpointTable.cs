using System.Text.RegularExpressions;
using AspireRedis.Harness;
using AspireRedis.WebDefaults;
using Microsoft.AspNetCore.Authorization;
using Microsoft.AspNetCore.Routing;

namespace AspireRedis.Shop.Tests.Support;

/// <summary>Reads the endpoint table in <c>docs/reference/endpoints.md</c>.</summary>
internal static partial class EndpointTable
{
    public const string Anybody = "anybody";
    public const string Operators = "operators";
    public const string Viewers = "viewers, operators";
    public const string Services = "services";
    public const string Owners = "the customer, operators";

    private const string AllServices = "all";
    private static readonly string[] s_services = ["Inventory.Api", "Notifications.Worker", "Orders.Api"];

    public static IReadOnlyList<Row> Documented { get; } =
        Sort(RowPattern().Matches(File.ReadAllText(Path.Combine(Repository.Root, "docs/reference/endpoints.md")))
            .SelectMany(m => (m.Groups[3].Value == AllServices ? s_services : m.Groups[3].Value.Split(", "))
                .Select(service => new Row(service, m.Groups[1].Value, m.Groups[2].Value, m.Groups[4].Value))));

    public static IReadOnlyList<Row> Sort(IEnumerable<Row> rows)
        => [.. rows.OrderBy(r => $"{r.Route} {r.Method} {r.Service}", StringComparer.Ordinal)];

    /// <summary>Returns the expected table as text.</summary>
    public static string TextOf(IEnumerable<Row> rows)
        => string.Join('\n', rows.GroupBy(r => (r.Method, r.Route, r.Who), r => r.Service).Select(r
            => $"| `{r.Key.Method} {r.Key.Route}` | {(r.Count() == s_services.Length ? AllServices : string.Join(", ", r))} | {r.Key.Who} |"));

    /// <summary>Returns the table row that describes an endpoint.</summary>
    public static Row RowOf(string service, RouteEndpoint endpoint)
        => new(service, string.Join(' ', endpoint.Metadata.GetMetadata<IHttpMethodMetadata>()?.HttpMethods ?? ["GET"]),
            "/" + endpoint.RoutePattern.RawText!.TrimStart('/'),
            endpoint.Metadata.GetMetadata<IAllowAnonymous>() is not null ? Anybody
                : endpoint.Metadata.GetMetadata<IAuthorizeData>()?.Policy switch
                {
                    null or Policies.Operators => Operators,
                    Policies.Viewers => Viewers,
                    Policies.Services => Services,
                    Policies.Owners => Owners,
                    var other => other,
                });

    [GeneratedRegex(@"^\| `([A-Z]+) (/[^`]*)` \| ([A-Za-z., ]+) \| ([a-z, ]+) \|\r?$", RegexOptions.Multiline)]
    private static partial Regex RowPattern();

    public sealed record Row(string Service, string Method, string Route, string Who);
}
