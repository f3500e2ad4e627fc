// Each test starts 13 processes. With more parallel tests, a busy machine could fail to renew leases in time, because their TTL is only a
// few seconds.
[assembly: CollectionBehavior(MaxParallelThreads = 2)]
