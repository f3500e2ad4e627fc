// Many tests wait for services and servers, so more tests run in parallel than there are processors. The tests in memory do not wait.
[assembly: CollectionBehavior(MaxParallelThreads = 3)]
