namespace AspireRedis.Coordination.Tests.Support;

/// <summary>Gives tests access to internal details of a lease.</summary>
internal static class LeaseInspection
{
    extension(ILease lease)
    {
        /// <summary>Gets the owner that the server stores for the lease.</summary>
        public string Owner => ((LeaseHandle)lease).Lease.Waiter.Owner;
    }
}
