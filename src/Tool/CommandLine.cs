using System.CommandLine;
using System.CommandLine.Invocation;
using AspireRedis.Tool.Doctor;
using AspireRedis.Tool.Region;

namespace AspireRedis.Tool;

/// <summary>Runs the <c>aspireredis</c> command line.</summary>
internal static class CommandLine
{
    /// <summary>Runs a command.</summary>
    /// <param name="arguments">The command and its arguments.</param>
    /// <param name="input">The reader for the operator's input; null for the console.</param>
    /// <param name="output">The writer for results; null for the console.</param>
    /// <param name="error">The writer for progress and errors; null for the console.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>One of the values in <see cref="ExitCode"/>.</returns>
    public static async Task<int> RunAsync(
        IReadOnlyList<string> arguments,
        TextReader? input = null,
        TextWriter? output = null,
        TextWriter? error = null,
        CancellationToken cancellationToken = default)
    {
        var root = new RootCommand("""
            Examines and operates Redis deployments.

            Exit codes:
              0    success
              1    the command found problems in the deployment
              2    an argument, the connection string or the configuration is invalid
              3    the command failed and changed nothing
              4    the command started a change and did not complete it
              130  a signal cancelled the command before it changed anything
            """)
        {
            new Option<bool>(CommandExtensions.Json)
            {
                Recursive = true,
                Description = "Print the result as JSON. Progress goes to standard error.",
            },
            DoctorCommand.Create(),
            new RegionCommands(input ?? Console.In).Create(),
        };
        // By default, if an argument starts with '@', the parser reads more arguments from a file.
        var parse = root.Parse(arguments, new() { ResponseFileTokenReplacer = null });
        var configuration = new InvocationConfiguration
        {
            Output = output ?? Console.Out,
            Error = error ?? Console.Error,
            EnableDefaultExceptionHandler = false,
            // A promotion that has started must be completed, even after Ctrl+C.
            ProcessTerminationTimeout = Timeout.InfiniteTimeSpan,
        };
        if (parse.Action is not ParseErrorAction)
        {
            return await parse.InvokeAsync(configuration, cancellationToken);
        }

        WriteErrors(parse, configuration.Error);
        return ExitCode.InvalidArguments;
    }

    private static void WriteErrors(ParseResult parse, TextWriter writer)
    {
        // Arguments that may belong to a connection string are hidden in error messages, because they can contain a password.
        var isDoctor = parse.CommandResult.Command.Name == DoctorCommand.Name;
        var secrets = parse.UnmatchedTokens.Where(token => isDoctor || token.Contains('='));
        foreach (var error in parse.Errors)
        {
            var message = error.Message;
            foreach (var secret in secrets)
            {
                message = message.Replace($"'{secret}'", "'***'", StringComparison.Ordinal);
            }

            writer.WriteLine(message);
        }

        writer.WriteLine("Use --help to list the commands and their arguments.");
    }
}
