using System.Diagnostics;
using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Support;

internal static class LeaseRenewals
{
    /// <summary>Waits until a renewal that begins after this call has succeeded. Fails if the lease is lost.</summary>
    public static async Task UntilRenewedAsync(this ILease lease, TimeSpan ttl)
    {
        var watch = Stopwatch.StartNew();
        await Eventually.TrueAsync(() => !lease.IsHeld || watch.Elapsed + lease.Remaining > ttl, $"{lease.Resource} is renewed");
        Assert.False(lease.LostToken.IsCancellationRequested || !lease.IsHeld, $"{lease.Resource} was lost.");
    }
}
