namespace AspireRedis.Coordination.Tests.Support;

/// <summary>Gives tests access to internal details of a lease.</summary>
internal static class LeaseInspection
{
    extension(ILease lease)
    {
        /// <summary>Gets the owner that the server stores for the lease.</summary>
        public string Owner => ((LeaseHandle)lease).Lease.Owner;

        /// <summary>Gets whether the holder knows that the next waiter is in its own process.</summary>
        public bool HasSuccessor => ((LeaseQueue.QueuedLease)((LeaseHandle)lease).Lease).Waiter.Successor is not null;
    }
}
