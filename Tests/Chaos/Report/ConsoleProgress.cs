using System.Globalization;
using AspireRedis.Chaos.Faults;

namespace AspireRedis.Chaos.Report;

/// <summary>Prints a line for each fault.</summary>
internal sealed class ConsoleProgress(TextWriter output, int faults) : IChaosProgress
{
    public void Begun(int number, Fault fault, string target)
        => output.Write(string.Create(CultureInfo.InvariantCulture,
            $"{number + 1,5} of {faults}  {fault.Kind,-23} {Short(target),-28}"));

    public void Ended(int number, FaultRecord fault, int acknowledged)
        => output.WriteLine(string.Create(CultureInfo.InvariantCulture,
            $" lasted {(fault.End - fault.Begin).TotalSeconds,4:0.0} s   {(fault.Recovery is { } recovery ? $"healthy after {recovery.TotalSeconds,4:0.0} s" : "NOT HEALTHY AGAIN   ")}   no orders for {fault.Silence.TotalSeconds,4:0.0} s   {fault.Failed,5} failed   slowest request {fault.LongestAnswer.TotalSeconds,5:0.00} s   {acknowledged,6} acknowledged"));

    public void Settling() => output.WriteLine("Waiting until all events are handled. Then the orders are checked.");

    private static string Short(string target) => target.Length <= 28 ? target : $"{target[..25]}...";
}
