using System.CommandLine;
using System.Text.Json;
using AspireRedis.Regions;
using Microsoft.Extensions.Configuration;
using StackExchange.Redis;

namespace AspireRedis.Tool.Region;

/// <summary>The commands <c>aspireredis region ...</c>.</summary>
/// <param name="input">The reader for the operator's confirmation.</param>
internal sealed class RegionCommands(TextReader input)
{
    private readonly Argument<string?> _region = new Argument<string?>("region")
    {
        Arity = ArgumentArity.ZeroOrOne,
        Description = "The name of the region. The default is the standby region.",
    }.RejectOptions();

    private readonly Option<string> _config = new("--config")
    {
        Recursive = true,
        Description = "The JSON file that lists the regions and witnesses. "
            + "The default is $REGION_CONFIG, or else .run/regions.json.",
    };

    private readonly Option<bool> _yes = new("--yes")
    {
        Description = "Promote without asking for confirmation.",
    };

    private readonly Option<bool> _acceptLoss = new("--accept-loss")
    {
        Description = "Promote a region that is not in sync, or whose primary may lack data.",
    };

    private readonly Option<string> _file = new("--file")
    {
        Required = true,
        Description = "The new file for the writes that only the lost region has, one JSON object per line.",
    };

    private readonly Option<string?> _aof = new("--aof")
    {
        Description = "The folder with the lost server's append-only file. "
            + "The default is the path that the server reports.",
    };

    private readonly Option<DirectoryInfo> _directory = new Option<DirectoryInfo>("--dir")
    {
        Required = true,
        Description = "The server's data folder, in which Redis keeps appendonlydir.",
    }.AcceptExistingOnly();

    private readonly Option<FileInfo> _to = new("--to")
    {
        Required = true,
        Description = "The new backup file, such as shop.tar.gz.",
    };

    private readonly Option<FileInfo> _from = new Option<FileInfo>("--from")
    {
        Required = true,
        Description = "The backup file.",
    }.AcceptExistingOnly();

    private readonly Argument<string[]> _cliOptions = new("redis-cli-options")
    {
        Description = "After '--', the options with which redis-cli connects to the server. Use absolute paths. "
            + "The password is in $REDISCLI_AUTH.",
    };

    public Command Create() => new("region", "Examines and operates a deployment with an active and a standby region.")
    {
        _config,
        new Command("status", "Shows both regions. The exit code is 1 if the standby region cannot take over.")
            .Runs(StatusAsync),
        new Command("switch", "Makes the standby region active without losing writes.")
        {
            _region,
        }.Runs(SwitchAsync),
        new Command("promote", "Makes the standby region active after the loss of the active region.")
        {
            _region,
            _yes,
            _acceptLoss,
        }.Runs(PromoteAsync),
        new Command("failback", "Turns a lost region that has returned into the standby region.")
        {
            _region,
            _file,
            _aof,
        }.Runs(FailbackAsync),
        new Command("backup", "Saves and verifies the files of a running server on this machine.")
        {
            _directory,
            _to,
            _cliOptions,
        }.Runs(BackupAsync),
        new Command("restore", "Restores the files of a server on this machine. Stop all servers of both regions first.")
        {
            _directory,
            _from,
        }.Runs(RestoreAsync),
        new Command("resume", "Lets the jobs and consumer groups run, which wait after a restore.")
            .Runs(ResumeAsync),
    };

    private async Task<int> StatusAsync(ParseResult parse, CancellationToken cancellationToken)
    {
        var status = await ReadStatusAsync(parse, cancellationToken);
        var problem = status.Problem;
        var json = new
        {
            status.ActiveRegion,
            status.Epoch,
            status.LeaseHolder,
            status.WitnessesReady,
            status.Witnesses,
            Healthy = problem is null,
            Missing = problem,
            Regions = status.Regions.Select(region => new
            {
                region.Name,
                Active = region.IsActive,
                region.Head,
                region.Servers,
                region.ServersReached,
                region.SentinelsMonitoring,
                InSync = region.IsInSync,
                region.LagBytes,
                LagSeconds = region.Lag?.TotalSeconds,
            }),
        };
        parse.Write(json, RegionText.Of(status));
        return problem is null ? ExitCode.Success : ExitCode.ProblemsFound;
    }

    private async Task<int> SwitchAsync(ParseResult parse, CancellationToken cancellationToken)
    {
        var region = await ChooseRegionAsync(parse, cancellationToken);
        await using var regions = OperatorIn(region, parse);
        return WriteResult(parse, await regions.SwitchAsync(region, cancellationToken));
    }

    private async Task<int> PromoteAsync(ParseResult parse, CancellationToken cancellationToken)
    {
        var status = await ReadStatusAsync(parse, cancellationToken);
        var region = parse.GetValue(_region) ?? status.Standby.Name;
        if (region == status.Standby.Name && status.LeaseHolder is null)
        {
            await ConfirmPromotionAsync(status, parse, cancellationToken);
        }

        await using var regions = OperatorIn(region, parse);
        return WriteResult(parse, await regions.PromoteAsync(region, parse.GetValue(_acceptLoss), cancellationToken));
    }

    private async Task ConfirmPromotionAsync(
        RegionStatus status,
        ParseResult parse,
        CancellationToken cancellationToken)
    {
        var error = parse.InvocationConfiguration.Error;
        await error.WriteLineAsync(RegionText.ExpectedLoss(status.Standby, status.ActiveRegion ?? "the other region"), cancellationToken);
        if (parse.GetValue(_yes))
        {
            return;
        }

        var region = status.Standby.Name;
        await error.WriteAsync($"Type {region} to promote it: ", cancellationToken);
        await error.FlushAsync(cancellationToken);
        var answer = await input.ReadLineAsync(cancellationToken);
        if (answer?.Trim() != region)
        {
            throw new RegionException($"The answer was not '{region}'. Nothing changed.");
        }
    }

    private async Task<int> FailbackAsync(ParseResult parse, CancellationToken cancellationToken)
    {
        var file = parse.GetRequiredValue(_file);

        var region = await ChooseRegionAsync(parse, cancellationToken);
        await using var regions = OperatorIn(region, parse);
        var result = await regions.FailbackAsync(region, file, parse.GetValue(_aof), cancellationToken);

        parse.Write(result, RegionText.Of(result));
        return ExitCode.Success;
    }

    private async Task<int> BackupAsync(ParseResult parse, CancellationToken cancellationToken)
    {
        var directory = parse.GetRequiredValue(_directory).FullName;
        var file = parse.GetRequiredValue(_to).FullName;
        using var script = new BackupScript(directory, file, parse.InvocationConfiguration.Error);
        await script.BackUpAsync(parse.GetValue(_cliOptions) ?? [], cancellationToken);

        var size = new FileInfo(file).Length;
        parse.Write(new { file, size }, $"Saved {size} bytes in {file}.");
        return ExitCode.Success;
    }

    private async Task<int> RestoreAsync(ParseResult parse, CancellationToken cancellationToken)
    {
        await using var regions = new RegionOperator(ReadOptions(parse));
        await regions.RequireStoppedServersAsync(cancellationToken);

        var directory = parse.GetRequiredValue(_directory).FullName;
        var file = parse.GetRequiredValue(_from).FullName;
        using var script = new BackupScript(directory, file, parse.InvocationConfiguration.Error);
        await script.RestoreAsync(cancellationToken);

        parse.Write(new { directory }, $"""
            Restored the backup in {directory}. Do the same for every other server of both regions.
            Then start the servers, and run 'region promote REGION --accept-loss' for the region that was last active.
            All jobs and consumer groups wait until you run 'region resume'.
            """);
        return ExitCode.Success;
    }

    private async Task<int> ResumeAsync(ParseResult parse, CancellationToken cancellationToken)
    {
        var status = await ReadStatusAsync(parse, cancellationToken);
        var region = status.ActiveRegion ?? throw RegionOperator.NoActiveRegion();
        await using var regions = OperatorIn(region, parse);
        var wereWaiting = await regions.ResumeAsync(region, cancellationToken);

        var text = wereWaiting ? "Jobs and consumer groups run again." : "No job or consumer group was waiting.";
        parse.Write(new { region, wereWaiting }, text);
        return ExitCode.Success;
    }

    private static int WriteResult(ParseResult parse, RegionPromotionResult result)
    {
        var json = new
        {
            result.Region,
            result.Epoch,
            Primary = EndPointCollection.ToString(result.Primary),
            HeldSeconds = ToSeconds(result.Held),
            DurationSeconds = ToSeconds(result.Duration),
        };
        parse.Write(json, RegionText.Of(result));
        return ExitCode.Success;
    }

    private RegionOptions ReadOptions(ParseResult parse)
    {
        var path = parse.GetValue(_config)
            ?? Environment.GetEnvironmentVariable("REGION_CONFIG")
            ?? Path.Combine(".run", "regions.json");
        return ReadOptions(path);
    }

    public static RegionOptions ReadOptions(string path)
    {
        if (!File.Exists(path))
        {
            throw new ArgumentException(
                $"{path} does not exist. "
                + "Pass the regions' configuration file with --config. In a clone, './run --regions' creates one.");
        }

        try
        {
            var options = new RegionOptions();
            options.Bind(new ConfigurationBuilder().AddJsonFile(Path.GetFullPath(path)).Build());
            return options;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or InvalidDataException or InvalidOperationException)
        {
            throw new ArgumentException($"Cannot read {path}: {ReasonOf(e.GetBaseException())}", e);
        }
    }

    private static string ReasonOf(Exception cause)
    {
        if (cause is JsonException json)
        {
            // The parser counts from zero, and its message can quote the rest of the file with its passwords.
            return $"The JSON is invalid in line {json.LineNumber + 1}, column {json.BytePositionInLine + 1}.";
        }

        return cause.Message.ReplaceLineEndings(" ");
    }

    private async Task<RegionStatus> ReadStatusAsync(ParseResult parse, CancellationToken cancellationToken)
    {
        await using var regions = new RegionOperator(ReadOptions(parse));
        return await regions.StatusAsync(cancellationToken);
    }

    /// <summary>Returns the region on the command line, or else the standby.</summary>
    private async Task<string> ChooseRegionAsync(ParseResult parse, CancellationToken cancellationToken)
        => parse.GetValue(_region) ?? (await ReadStatusAsync(parse, cancellationToken)).Standby.Name;

    /// <summary>
    /// Returns an operator that connects from inside a region, because the other region or the link to it may be unavailable.
    /// </summary>
    private RegionOperator OperatorIn(string region, ParseResult parse)
    {
        var options = ReadOptions(parse);
        if (options.Regions.Any(r => r.Name == region))
        {
            options.Name = region;
        }

        return new RegionOperator(options, logger: new WarningWriter(parse.InvocationConfiguration.Error));
    }

    private static double ToSeconds(TimeSpan time) => Math.Round(time.TotalSeconds, 3);
}
