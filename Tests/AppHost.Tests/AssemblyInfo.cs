// Tests of the running AppHost spend most of their time waiting, so other test classes can run at the same time.
[assembly: Xunit.v3.Parallelization(MaxThreads = 2)]
