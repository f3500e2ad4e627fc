// ShortRunTests needs an entire CPU core, so no other tests may run at the same time.
[assembly: Xunit.v3.Parallelization(Mode = Xunit.Sdk.ParallelMode.None)]
