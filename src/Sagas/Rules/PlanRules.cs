using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>Decides which steps a round has, and which of them follows. The methods change only the record in memory.</summary>
/// <remarks>A round keeps the steps with which it began. If it gained steps, it could run a step and also its replacement.</remarks>
internal sealed class PlanRules(SagaDefinition definition, SagaRecord saga)
{
    /// <summary>Gives the round the steps of this release. Returns the first one; null if there is none.</summary>
    public string? BeginRound()
    {
        saga.Plan = ListActiveSteps();
        return saga.Plan.FirstOrDefault();
    }

    /// <summary>Returns the step that follows the current one; null if that is the last.</summary>
    public string? FindFollowingStep() => saga.Plan.ElementAtOrDefault(saga.Plan.IndexOf(saga.Step!) + 1);

    /// <summary>Returns the step at which a result continues the saga; null for the end.</summary>
    public string? ChooseStep(Next next)
    {
        if (next.IsNewRound)
        {
            return BeginRound();
        }

        if (next.Step is null)
        {
            return next.IsFinish ? null : FindFollowingStep();
        }

        ThrowIfCannotGoTo(next.Step, saga.Done.Select(done => done.Step));
        if (!saga.Plan.Contains(next.Step))
        {
            saga.Plan = ListActiveSteps();
        }

        return next.Step;
    }

    /// <summary>Refuses a result of the current step that <see cref="ChooseStep"/> would refuse after the step's success.</summary>
    public void ThrowIfResultIsRefused(Next next)
    {
        if (next.Step is { } target)
        {
            ThrowIfCannotGoTo(target, saga.Done.Select(done => done.Step).Append(saga.Step!));
        }
    }

    private void ThrowIfCannotGoTo(string target, IEnumerable<string> succeeded)
    {
        if (saga.Plan.Contains(target))
        {
            return;
        }

        var active = ListActiveSteps();
        if (!active.Contains(target))
        {
            throw Misuse.Create($"The saga has no step '{target}' to go to, or that step is retired.");
        }

        // During a rolling update, an old instance lacks the new step, and still has the one that it replaces.
        if (succeeded.Except(active).FirstOrDefault() is { } retired)
        {
            throw Misuse.Create(
                $"The round began without the step '{target}', and cannot go there. Its step '{retired}' has succeeded, but this "
                + "release has retired or lacks that step, and could repeat its work. Go to a step that the round has.");
        }
    }

    private List<string> ListActiveSteps() => [.. definition.Steps.Where(step => !step.Options.IsRetired).Select(step => step.Name)];
}
