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

    public static IReadOnlyList<Row> Documented { get; } = Sort(ReadRows());

    public static IReadOnlyList<Row> Sort(IEnumerable<Row> rows)
        => [.. rows.OrderBy(r => $"{r.Route} {r.Method} {r.Service}", StringComparer.Ordinal)];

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

    private static IEnumerable<Row> ReadRows()
    {
        var page = File.ReadAllText(Path.Combine(Repository.Root, "docs/reference/endpoints.md"));
        foreach (Match line in LinePattern().Matches(page))
        {
            var who = line.Groups["who"].Value;
            var listed = line.Groups["services"].Value;
            var services = listed == AllServices ? s_services : listed.Split(", ");
            foreach (Match endpoint in EndpointPattern().Matches(line.Value))
            {
                foreach (var service in services)
                {
                    yield return new Row(service, endpoint.Groups["method"].Value, endpoint.Groups["route"].Value, who);
                }
            }
        }
    }

    [GeneratedRegex(@"^\| (?<services>[A-Za-z., ]+) \| (?<who>[a-z, ]+) \| `.*$", RegexOptions.Multiline)]
    private static partial Regex LinePattern();

    [GeneratedRegex("`(?<method>[A-Z]+) (?<route>/[^`]*)`")]
    private static partial Regex EndpointPattern();

    public sealed record Row(string Service, string Method, string Route, string Who);
}
