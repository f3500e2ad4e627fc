using System.Diagnostics;
using AspireRedis.Regions;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.Logging.Abstractions;

namespace AspireRedis.Puppet.Regions;

/// <summary>
/// Runs region operations that kill their own process with SIGKILL after a given step. As in a real crash, not even finally blocks run
/// afterwards.
/// </summary>
internal static class RegionCommands
{
    /// <summary>Runs an operation. Arguments: <c>CONFIGURATION STEP switch|promote|failback REGION [FILE]</c>.</summary>
    /// <returns>0 if the operation completed without reaching the step; 1 if it was rejected. Prints the reason for a rejection.</returns>
    public static Task<int> OperateAsync(string[] arguments) => OperateAsync(arguments, DieBehind(arguments[1]));

    /// <summary>
    /// Runs a switch. After the given step, prints <c>stalls</c> and suspends itself with SIGSTOP. Arguments:
    /// <c>CONFIGURATION STEP REGION</c>.
    /// </summary>
    /// <returns>0 if the switch completed; 1 if it failed.</returns>
    public static Task<int> StallInSwitchAsync(string[] arguments)
        => OperateAsync([arguments[0], arguments[1], "switch", arguments[2]], StallBehind(arguments[1]));

    private static async Task<int> OperateAsync(string[] arguments, Action<string> stepDone)
    {
        await using var operation = new RegionOperator(Read(arguments[0]), TimeProvider.System, NullLogger.Instance)
        {
            StepDone = stepDone,
        };
        try
        {
            await (arguments[2] switch
            {
                "switch" => operation.SwitchAsync(arguments[3]),
                "promote" => operation.PromoteAsync(arguments[3]),
                "failback" => operation.FailbackAsync(arguments[3], arguments[4]),
                var other => (Task)Task.FromException(new ArgumentException($"Unknown operation: '{other}'.")),
            });
            return 0;
        }
        catch (RegionException e)
        {
            Console.WriteLine(e.Message);
            return 1;
        }
    }

    /// <summary>Runs a region agent. Arguments: <c>CONFIGURATION STEP</c>.</summary>
    public static async Task AgentAsync(string[] arguments)
    {
        await using var agent = new RegionAgent(Read(arguments[0]));
        agent.Operator.StepDone = DieBehind(arguments[1]);
        await agent.StartAsync(CancellationToken.None);
        await Task.Delay(Timeout.Infinite);
    }

    private static Action<string> DieBehind(string step) => done =>
    {
        if (done == step)
        {
            using var self = Process.GetCurrentProcess();
            self.Kill();
            // SIGKILL may take effect slightly later. This thread must not continue until then.
            Thread.Sleep(Timeout.Infinite);
        }
    };

    private static Action<string> StallBehind(string step) => done =>
    {
        if (done == step)
        {
            Console.WriteLine("stalls");
            using var kill = Process.Start("sh", ["-c", $"kill -STOP {Environment.ProcessId}"]);
            kill.WaitForExit();
        }
    };

    private static RegionOptions Read(string path)
    {
        var options = new RegionOptions();
        options.Bind(new ConfigurationBuilder().AddJsonFile(path).Build());
        return options;
    }
}
