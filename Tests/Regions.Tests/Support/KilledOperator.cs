using AspireRedis.Harness;

namespace AspireRedis.Regions.Tests.Support;

/// <summary>Simulates an operator whose process is killed with SIGKILL during an operation.</summary>
internal static class KilledOperator
{
    private static readonly TimeSpan s_bound = TimeSpan.FromMinutes(1);

    /// <summary>
    /// Runs an operation in a process that is killed after a step. Retries until a previously killed operator's lock has expired.
    /// </summary>
    /// <param name="regions">The regions.</param>
    /// <param name="step">The step after which the process is killed.</param>
    /// <param name="operation">The operation.</param>
    /// <param name="region">The region that the operation applies to, in which the operator's process also runs.</param>
    /// <param name="more">Further arguments for the operation.</param>
    public static Task RunAsync(TwoRegions regions, string step, string operation, string region, params string[] more)
        => Eventually.HoldsAsync(
            async () =>
            {
                var configuration = regions.ConfigurationFor(region, o => o.NodeTimeout = TimeSpan.FromSeconds(3));
                await using var puppet = PuppetProcess.Start("region-operator", [configuration, step, operation, region, .. more]);
                var code = await puppet.WaitForExitAsync(s_bound);
                Assert.True(code == PuppetProcess.KilledExitCode, $"{code}: {puppet.Output}");
            },
            $"{operation} is killed after '{step}'", s_bound);
}
