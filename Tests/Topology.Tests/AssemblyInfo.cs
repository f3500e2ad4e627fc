using Xunit;

// Tests spend most of their time waiting for processes and failovers, so more tests run in parallel than there are CPU cores.
[assembly: CollectionBehavior(MaxParallelThreads = 4)]
