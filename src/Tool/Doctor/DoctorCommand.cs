using System.CommandLine;
using AspireRedis.Coordination;
using AspireRedis.Tool.Doctor.Reading;

namespace AspireRedis.Tool.Doctor;

/// <summary>The command <c>aspireredis doctor</c>.</summary>
internal static class DoctorCommand
{
    public const string Name = "doctor";

    public static Command Create()
    {
        var connection = new Argument<string?>("connection")
        {
            Arity = ArgumentArity.ZeroOrOne,
            Description = "HOST:PORT, or HOST:PORT,...,serviceName=NAME for Sentinel. "
                + "It can also be a NAME whose connection string is in $ConnectionStrings__NAME. "
                + $"The default is ${ConnectionChoice.Variable}, or else the deployment of ./run. "
                + "Other users can read command lines, so pass a password in the variable or with --file.",
        }.RejectOptions();
        var file = new Option<string?>("--file") { Description = "A file with the connection string." };
        var rules = new Option<bool>("--rules") { Description = "List the rules and exit." };
        var trial = new Option<bool>("--try")
        {
            Description = "Use the basic features once with new keys, and delete these keys.",
        };
        var command = new Command(
            Name,
            "Finds problems in a running Redis deployment and suggests fixes. Only --try writes to it.")
        {
            connection,
            file,
            rules,
            trial,
        };
        command.Validators.Add(result =>
        {
            if (result.GetValue(connection) is not null && result.GetValue(file) is not null)
            {
                result.AddError("Use either a connection string or --file.");
            }
        });
        return command.Runs(async (parse, cancellationToken) =>
        {
            if (parse.GetValue(rules))
            {
                Report.WriteRules(parse.InvocationConfiguration.Output);
                return ExitCode.Success;
            }

            var choice = ConnectionChoice.Make(
                parse.GetValue(connection),
                parse.GetValue(file),
                Environment.GetEnvironmentVariable);
            choice = await choice.ChooseActiveRegionAsync(cancellationToken);
            return parse.GetValue(trial)
                ? await TryFeaturesAsync(choice, parse, cancellationToken)
                : await ExamineAsync(choice, parse, cancellationToken);
        });
    }

    private static async Task<int> TryFeaturesAsync(
        ConnectionChoice choice,
        ParseResult parse,
        CancellationToken cancellationToken)
    {
        choice.Map?.ApplyTo(choice.Options);
        var results = await FeatureTrial.RunAsync(choice.Options, cancellationToken);
        parse.Write(results, string.Join('\n', results));
        return results.All(r => r.Error is null || r.IsOptional) ? ExitCode.Success : ExitCode.ProblemsFound;
    }

    private static async Task<int> ExamineAsync(
        ConnectionChoice choice,
        ParseResult parse,
        CancellationToken cancellationToken)
    {
        var deployment = await new DeploymentReader(choice).ReadAsync(cancellationToken);
        var broken = ServerRule.BrokenBy(deployment.Facts);
        var products = deployment.Facts.Servers.Select(server => server.Product).Distinct();
        var advice = products.Select(VersionAdvice.For).OfType<string>().ToList();
        var json = new
        {
            Deployment = deployment.Describe(),
            Findings = broken.Select(rule => new { rule.Id, Problems = rule.ListProblems(deployment.Facts), rule.Advice }),
            Advice = advice,
            deployment.NotExamined,
        };
        parse.Write(json, Report.Of(deployment, broken, advice));
        return broken.Count == 0 ? ExitCode.Success : ExitCode.ProblemsFound;
    }
}
