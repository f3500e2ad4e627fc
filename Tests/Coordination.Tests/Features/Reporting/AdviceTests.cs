namespace AspireRedis.Coordination.Tests.Features.Reporting;

/// <summary>Tests the wording of findings. All other tests assert keys and severities.</summary>
[Trait("Speed", "Fast")]
public sealed class AdviceTests
{
    private static readonly TimeSpan s_hold = TimeSpan.FromMinutes(30);
    private static readonly FindingLimits s_limits = FindingLimits.OfObservers with { MaxPendingAge = TimeSpan.FromMinutes(5) };

    private static readonly ConsumerGroupStatus s_delayed = new(
        "mails", "mailers", Lag: 4, Pending: 1, OldestPendingAge: TimeSpan.FromMinutes(6), Consumers: 1, DeadLetters: 0, SilentFor: null);

    [Fact]
    public void Delay_of_a_held_group_or_tenant_names_the_end_of_the_wait_instead_of_more_instances()
    {
        Assert.Contains("start more instances", Describe(s_delayed), StringComparison.Ordinal);
        foreach (var held in new[] { s_delayed with { HeldFor = s_hold }, s_delayed with { LongestTenantWait = s_hold } })
        {
            Assert.Contains("for another 30 min", Describe(held), StringComparison.Ordinal);
            Assert.DoesNotContain("instances", Describe(held), StringComparison.Ordinal);
        }

        Assert.Contains("paused tenant", Describe(s_delayed with { LongestTenantWait = TimeSpan.FromDays(365) }), StringComparison.Ordinal);

        static string Describe(ConsumerGroupStatus group) => Assert.Single(GroupFindings.Of(group, s_limits)).ToString();
    }

    [Fact]
    public void Group_without_its_handler_names_the_waiting_events_and_how_to_remove_it()
    {
        Assert.Equal(
            "The group mailers of mails has 5 events waiting, but no service runs it any more. "
            + "To handle them, add its handler again, or switch it on. "
            + "To abandon them, remove the group with IConsumerGroups.DeleteAsync(\"mails\", \"mailers\"). "
            + "See docs/guides/runbooks.md#stranded-work.",
            $"{GroupFindings.OfRetired(s_delayed)}");
    }

    [Fact]
    public void Advice_on_missing_commands_names_the_database_as_a_cause()
        => Assert.Contains("database", ServerRule.All.Single(rule => rule.Id == "missing-command").Advice, StringComparison.Ordinal);

    [Fact]
    public void Overdue_job_names_only_its_own_cause()
    {
        var now = DateTimeOffset.UtcNow;
        var givenUp = new RecurringJobRun(now, now, RecurringJobOutcome.GivenUp, Error: "IOException: The disk is full.");

        Assert.Equal("The job report did not start in time.", Describe(_ => { }));
        Assert.Equal("The job report did not finish in time.", Describe(job => job.Open = new() { Token = 7 }));
        Assert.Equal("The job report had too many interruptions.", Describe(job => job.Open = new() { Interruptions = 5 }));
        Assert.Equal("The job report cannot start in an unknown time zone.", Describe(job => job.TimeZone = "Mars/Olympus"));
        Assert.Equal("The job report gave up an occurrence: IOException: The disk is full.", Describe(job => Drop(job, givenUp)));
        Assert.Equal(
            "The job report skipped an occurrence.", Describe(job => Drop(job, givenUp with { Outcome = RecurringJobOutcome.Skipped })));

        static void Drop(RecurringJobState job, RecurringJobRun run)
        {
            job.HasDropped = true;
            job.History = [run];
        }

        static string Describe(Action<RecurringJobState> change)
        {
            var job = new RecurringJobState { Name = "report", Cron = "0 2 * * *", TimeZone = "UTC" };
            change(job);
            return JobFindings.OfOverdue("report", [job.ExplainAlarm()])!.Description;
        }
    }
}
