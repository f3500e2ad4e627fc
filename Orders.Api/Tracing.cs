using System.Diagnostics;

namespace AspireRedis.Orders;

internal static class Tracing
{
    public static ActivitySource Source { get; } = new("AspireRedis.Orders");
}
