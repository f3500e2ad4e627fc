using System.Diagnostics;
using AspireRedis.Coordination;

namespace AspireRedis.Regions;

/// <summary>A running switch, promotion or failback.</summary>
/// <param name="lease">The lease that allows this instance to change the regions.</param>
/// <param name="activity">The trace of the operation; null if there is none.</param>
/// <param name="stepDone">A callback for tests, which receives the name of each step.</param>
internal sealed class RegionOperation(ILease lease, Activity? activity, Action<string>? stepDone)
{
    public Activity? Activity => activity;

    public bool IsHeld => lease.IsHeld;

    /// <summary>Adds a completed step to the trace.</summary>
    /// <exception cref="RegionException">The operation has lost its lease, so another one may be running.</exception>
    public void Step(string step)
    {
        activity?.AddEvent(new ActivityEvent(step));
        stepDone?.Invoke(step);
        if (!lease.IsHeld)
        {
            throw new RegionException(
                $"The operation stopped after the step '{step}', because it has lost its lease. The agents complete "
                + "or undo a switch or promotion. Check the status of the regions.",
                isChanged: true);
        }
    }
}
