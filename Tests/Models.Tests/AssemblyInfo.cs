// A search can need several gigabytes of memory.
[assembly: CollectionBehavior(DisableTestParallelization = true)]
