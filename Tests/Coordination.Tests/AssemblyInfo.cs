// Tests spend most of their time waiting for servers, so more tests run in parallel than there are processors.
[assembly: CollectionBehavior(MaxParallelThreads = 4)]
