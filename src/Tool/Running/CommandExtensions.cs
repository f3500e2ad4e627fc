using System.CommandLine;
using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Serialization;
using AspireRedis.Regions;

namespace AspireRedis.Tool;

/// <summary>Gives all commands the same handling of arguments, results and errors.</summary>
internal static class CommandExtensions
{
    public const string Json = "--json";

    private static readonly JsonSerializerOptions s_json = new(JsonSerializerDefaults.Web)
    {
        WriteIndented = true,
        Converters = { new JsonStringEnumConverter() },
        Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping,
    };

    /// <summary>Rejects unknown options. By default, the parser treats an unknown option as the argument's value.</summary>
    public static Argument<string?> RejectOptions(this Argument<string?> argument)
    {
        argument.Validators.Add(result =>
        {
            if (result.Tokens.FirstOrDefault(token => token.Value.StartsWith('-')) is { } option)
            {
                result.AddError($"Unrecognized option '{option.Value.Split('=')[0]}'.");
            }
        });
        return argument;
    }

    /// <summary>Sets the action of a command, and converts its exceptions into messages and exit codes.</summary>
    public static Command Runs(this Command command, Func<ParseResult, CancellationToken, Task<int>> runAsync)
    {
        command.SetAction(async (parse, cancellationToken) =>
        {
            try
            {
                return await runAsync(parse, cancellationToken);
            }
            catch (ArgumentException e)
            {
                return Fail(ExitCode.InvalidArguments, e.Message.ReplaceLineEndings(" "));
            }
            catch (RegionException e)
            {
                return Fail(e.IsChanged ? ExitCode.Incomplete : ExitCode.Failed, e.Message);
            }
            catch (UnreachableException e)
            {
                return Fail(ExitCode.Failed, e.Message);
            }
            catch (OperationCanceledException) when (cancellationToken.IsCancellationRequested)
            {
                return Fail(ExitCode.Cancelled, "The command was cancelled and changed nothing.");
            }

            int Fail(int exitCode, string message)
            {
                parse.InvocationConfiguration.Error.WriteLine(message);
                if (parse.GetValue<bool>(Json))
                {
                    parse.Write(new { Error = message, Changed = exitCode == ExitCode.Incomplete }, "");
                }

                return exitCode;
            }
        });
        return command;
    }

    /// <summary>Writes a result as JSON if the user has requested it; otherwise, as text.</summary>
    public static void Write(this ParseResult parse, object result, string text)
    {
        var output = parse.GetValue<bool>(Json) ? JsonSerializer.Serialize(result, s_json) : text;
        parse.InvocationConfiguration.Output.WriteLine(output);
    }
}
