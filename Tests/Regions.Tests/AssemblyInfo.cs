// Each test starts 13 processes. With more parallel tests, a busy machine could fail to renew leases in time, because their TTL is only a
// few seconds.
[assembly: Xunit.v3.Parallelization(MaxThreads = 2)]
