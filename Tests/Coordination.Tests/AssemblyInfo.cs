// Tests spend most of their time waiting for servers, so more tests run in parallel than there are processors.
[assembly: Xunit.v3.Parallelization(MaxThreads = 4)]
