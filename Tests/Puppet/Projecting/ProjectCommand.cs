using System.Globalization;

namespace AspireRedis.Puppet.Projecting;

/// <summary>Runs the projections of the <see cref="HelpDesk"/> until the process is killed.</summary>
public static class ProjectCommand
{
    public const string Projecting = "projecting";

    /// <summary>Arguments: <c>CONNECTION VERSION</c>. Prints <see cref="Projecting"/> for each assignment that it applies.</summary>
    internal static Task RunAsync(string[] arguments)
    {
        var version = int.Parse(arguments[1], CultureInfo.InvariantCulture);
        return PuppetHost.RunAsync(
            arguments[0], redis => redis.AddSources().AddFigures(version).AddTicketRows(_ => Console.WriteLine(Projecting)));
    }
}
