using System.Globalization;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

public abstract partial class OnceCases
{
    private DeploymentRoot Root => Services.GetRequiredService<DeploymentRoot>();

    private JobDefinition Definition => _hosts[1].Services.GetRequiredService<DeploymentRoot>().JobStore.Jobs[0];

    [Fact]
    public async Task Randomly_generated_job_never_silently_loses_or_repeats_a_write() => AssertNone(await RunJobsAsync());

    protected async Task<List<string>> RunJobsAsync(bool hasPlantedFault = false)
    {
        await StartAsync(s_firstSeed + (2 * Count), hasPlantedFault, redis => redis.AddRecurringJob<Job>(Group, cron: null, job =>
        {
            job.CommitIn(Ledger.Partitions);
            job.MaxAttempts = 10;
            job.MaxConcurrency = 2 * Count;
            job.RetryDelay = TimeSpan.FromMilliseconds(1);
        }));
        var arguments = _scenarios.Values.Select(scenario => $"{scenario.PartitionKey}/{scenario.Seed}").ToList();
        var events = await Task.WhenAll(arguments.Select(AddJobWithOneDueOccurrenceAsync));
        await UntilJobsAreIdleAsync();

        var attempts = _scenarios.Values.Sum(scenario => scenario.EndedAttempts);
        await Task.WhenAll(events.Select(DeliverAgainAsync));
        await UntilJobsAreIdleAsync();

        Assert.Equal(attempts, _scenarios.Values.Sum(scenario => scenario.EndedAttempts));
        foreach (var argument in arguments)
        {
            var state = await Root.JobStore.GetAsync(Definition, argument, default);
            Assert.Equal(state.History[0], Assert.Single(state.History, run => run.Outcome == RecurringJobOutcome.Succeeded));
            Assert.True(state is { Open: null, EventTag: not null }, "The job must wait for its next occurrence.");
        }
        AssertAllOutcomesWereReached();
        return await FindViolationsAsync();
    }

    private async Task<JobEvent> AddJobWithOneDueOccurrenceAsync(string argument)
    {
        var yearly = $"0 0 1 {Root.Clock.GetUtcNow().AddMonths(6).Month} *";
        await Root.JobStore.ChangeAsync(Definition, argument, (job, now) => job.Reschedule(yearly, "UTC", now), [], default);
        var state = await Root.JobStore.ChangeAsync(Definition, argument, (job, now) => job.HandledUntil = now.AddYears(-1), [], default);
        return new JobEvent(state.EventTag!, argument);
    }

    private Task<bool> DeliverAgainAsync(JobEvent due)
    {
        var append = new Change.Append(Definition.Stream.Parts[0].Key, due.ToFields());
        return Root.Store.RunSystemAsync(AppendAsync, options: null, default);

        Task<bool> AppendAsync(Transaction tx)
        {
            tx.Add(append, layout: null);
            return Task.FromResult(true);
        }
    }

    private Task UntilJobsAreIdleAsync() => Eventually.TrueAsync(async () =>
    {
        // AdvanceAsync would wait for the stalled attempts, whose duplicates may need a retry.
        (Root.Clock as FakeTimeProvider)?.Advance(TimeSpan.FromSeconds(1));
        return await Root.Backend.ConsumerGroups.DescribeAsync(Definition.Stream.Name, JobDefinition.GroupOf(Group))
            is { Lag: 0, Pending: 0 };
    }, "all occurrences have ended");

    public sealed class Job(OnceCases test, IRedisStore store, ILease lease) : IRecurringJob
    {
        public Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken)
        {
            var scenario = test._scenarios[int.Parse(context.Argument!.Split('/')[1], CultureInfo.InvariantCulture)];
            return scenario.RunAsync(store, new JobRun(test, scenario, context, ((ScopedLease)lease).Lease));
        }
    }

    private sealed class JobRun(OnceCases test, Scenario scenario, RecurringJobContext context, ILease lease) : IAttempt
    {
        public async Task<bool?> CommitAsync(Func<IRedisTransaction, Task<string>> function)
            => (await context.CommitAsync(function)).HasCommitted;

        public async Task RunDuplicateAsync()
        {
            var ended = scenario.EndedAttempts;
            var due = JobEvent.Parse(context.Attempt.Context.EventId);
            await lease.DisposeAsync();
            await test.DeliverAgainAsync(due);
            await Eventually.TrueAsync(async () =>
            {
                var state = await test.Root.JobStore.GetAsync(test.Definition, due.Argument, default);
                return scenario.EndedAttempts > ended || state.EventTag != due.Tag;
            }, "the duplicate has run, or has found the final commit");
        }
    }
}
