using AspireRedis.Coordination;

namespace AspireRedis.Orders.Demo;

/// <summary>Stands for the entries from which Inventory.Api projects its sales figures. This service never reads or writes one.</summary>
/// <remarks>A service lists only the groups of the streams that it declares, and <see cref="SystemView"/> must show all groups.</remarks>
[RedisName("sales-change")]
internal sealed record SalesChange(string Id)
{
    public const string Stream = "monthly-sales:changes";
}
