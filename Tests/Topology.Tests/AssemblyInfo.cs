// Failovers depend on timeouts, so few tests run at a time.
[assembly: Xunit.v3.Parallelization(MaxThreads = 2)]
