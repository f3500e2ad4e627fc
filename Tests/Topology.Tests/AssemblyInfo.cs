using Xunit;

// Failovers depend on timeouts, so few tests run at a time.
[assembly: CollectionBehavior(MaxParallelThreads = 2)]
