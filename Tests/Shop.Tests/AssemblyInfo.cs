// Many tests wait for services and servers, so more tests run in parallel than there are processors. The tests in memory do not wait.
[assembly: Xunit.v3.Parallelization(MaxThreads = 3)]
