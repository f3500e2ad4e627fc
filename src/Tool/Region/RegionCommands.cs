using System.CommandLine;
using System.Diagnostics;
using AspireRedis.Regions;
using Microsoft.Extensions.Configuration;
using StackExchange.Redis;

namespace AspireRedis.Tool.Region;

/// <summary>Checks the application's data in a region. Returns a description of each inconsistency.</summary>
internal delegate Task<IReadOnlyList<string>> RegionCheck(
    RegionOptions options,
    string region,
    TextWriter progress,
    CancellationToken cancellationToken);

/// <summary>The commands <c>aspireredis region ...</c>.</summary>
/// <param name="input">The reader for the operator's confirmation.</param>
/// <param name="check">Checks the application's data after a restore; null for no check.</param>
internal sealed class RegionCommands(TextReader input, RegionCheck? check)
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

    private readonly Option<string> _to = new("--to")
    {
        Required = true,
        Description = "The folder for the backup. It must be empty or new.",
    };

    private readonly Option<string> _from = new("--from")
    {
        Required = true,
        Description = "The folder of the backup.",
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
        new Command("backup", "Copies a region's data while services continue to work.")
        {
            _region,
            _to,
        }.Runs(BackupAsync),
        new Command(
            "restore",
            "Writes a backup into the active region. Both regions must be empty. Runs redis-server, or $REDIS_SERVER.")
        {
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
        return Report(parse, await regions.SwitchAsync(region, cancellationToken));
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
        return Report(parse, await regions.PromoteAsync(region, parse.GetValue(_acceptLoss), cancellationToken));
    }

    private async Task ConfirmPromotionAsync(
        RegionStatus status,
        ParseResult parse,
        CancellationToken cancellationToken)
    {
        var error = parse.InvocationConfiguration.Error;
        await error.WriteLineAsync(RegionText.ExpectedLoss(status.Standby, status.ActiveRegion ?? "the other region"));
        if (parse.GetValue(_yes))
        {
            return;
        }

        var region = status.Standby.Name;
        await error.WriteAsync($"Type {region} to promote it: ");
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
        var started = Stopwatch.GetTimestamp();
        var folder = Path.GetFullPath(parse.GetRequiredValue(_to));
        var region = await ChooseRegionAsync(parse, cancellationToken);
        await using var regions = OperatorIn(region, parse);
        var backup = await regions.BackupAsync(region, folder, CreateProgressWriter(parse, "bytes"), cancellationToken);

        var duration = ToSeconds(Stopwatch.GetElapsedTime(started));
        var json = new
        {
            backup.Region,
            backup.ActiveRegion,
            backup.Epoch,
            backup.Server,
            backup.Offset,
            backup.TakenAt,
            backup.Size,
            backup.Sha256,
            folder,
            DurationSeconds = duration,
        };
        var text = $"Saved {backup.Size} bytes from {region} ({backup.Server}) in {folder} within {duration} s: "
            + $"epoch {backup.Epoch}, replication offset {backup.Offset}.";
        parse.Write(json, text);
        return ExitCode.Success;
    }

    private async Task<int> RestoreAsync(ParseResult parse, CancellationToken cancellationToken)
    {
        var started = Stopwatch.GetTimestamp();
        var result = await RestoreKeysAsync(parse, cancellationToken);
        var duration = ToSeconds(Stopwatch.GetElapsedTime(started));

        var json = new
        {
            result.Region,
            result.Epoch,
            result.Keys,
            result.Replicas,
            RefusedSeconds = ToSeconds(result.Duration),
            DurationSeconds = duration,
            result.Repeats,
        };
        var text = $"Restored {result.Keys} keys to {result.Region} and its {result.Replicas} replicas "
            + $"within {duration} s. Services could not write for {ToSeconds(result.Duration)} s.\n"
            + $"Jobs and consumer groups that may repeat work: {result.Repeats.Count}\n"
            + string.Concat(result.Repeats.Select(line => $"  {line}\n"))
            + "All jobs and groups wait. Pause those that must not run, and then run 'region resume'.";
        parse.Write(json, text);
        return ExitCode.Success;
    }

    private async Task<int> ResumeAsync(ParseResult parse, CancellationToken cancellationToken)
    {
        var region = await FindActiveAsync(parse, cancellationToken);
        await using var regions = OperatorIn(region, parse);
        var wereWaiting = await regions.ResumeAsync(region, cancellationToken);
        var violations = await CheckDataAsync(region, parse, cancellationToken);

        var verdict = violations switch
        {
            null => "The data was not checked.",
            [] => "The data is consistent.",
            _ => $"The data is inconsistent:\n  {string.Join("\n  ", violations)}",
        };
        var text = wereWaiting ? "Jobs and consumer groups run again." : "No job or consumer group was waiting.";
        parse.Write(new { region, wereWaiting, violations }, $"{text}\n{verdict}");
        return violations is { Count: > 0 } ? ExitCode.ProblemsFound : ExitCode.Success;
    }

    private async Task<RegionRestoreResult> RestoreKeysAsync(ParseResult parse, CancellationToken cancellationToken)
    {
        var folder = parse.GetRequiredValue(_from);
        var backup = await RegionBackup.OpenAsync(folder, cancellationToken);
        await parse.InvocationConfiguration.Error.WriteLineAsync(
            $"Loading the backup of {backup.Region} from {backup.TakenAt:u}.");
        await using var snapshot = new SnapshotServer(Path.Combine(folder, RegionBackup.DataFile));
        var loaded = await snapshot.LoadAsync(cancellationToken);

        var active = await FindActiveAsync(parse, cancellationToken);
        await using var regions = OperatorIn(active, parse);
        return await regions.RestoreAsync(loaded, CreateProgressWriter(parse, "keys"), cancellationToken);
    }

    private async Task<string> FindActiveAsync(ParseResult parse, CancellationToken cancellationToken)
    {
        var status = await ReadStatusAsync(parse, cancellationToken);
        return status.ActiveRegion
            ?? throw new RegionException("No region is active. Wait for an agent to activate one, or promote one.");
    }

    /// <summary>Returns the inconsistencies in the restored data; null if there is no check.</summary>
    private async Task<IReadOnlyList<string>?> CheckDataAsync(
        string region,
        ParseResult parse,
        CancellationToken cancellationToken)
    {
        if (check is null)
        {
            return null;
        }

        try
        {
            return await check(ReadOptions(parse), region, parse.InvocationConfiguration.Error, cancellationToken);
        }
        catch (Exception e) when (e is RedisException or TimeoutException or OperationCanceledException)
        {
            throw new RegionException(
                $"Jobs and consumer groups run in {region}, but the data could not be checked: {e.Message}",
                isChanged: true,
                e);
        }
    }

    private static int Report(ParseResult parse, RegionPromotionResult result)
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
                + "Start the regions with './run --regions', or pass their configuration file with --config.");
        }

        try
        {
            var options = new RegionOptions();
            options.Bind(new ConfigurationBuilder().AddJsonFile(Path.GetFullPath(path)).Build());
            return options;
        }
        catch (Exception e) when (e is IOException or FormatException or InvalidDataException)
        {
            throw new ArgumentException($"Cannot read {path}: {e.Message}", e);
        }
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

        return new RegionOperator(options, logger: CreateProgressWriter(parse, unit: ""));
    }

    private static ProgressWriter CreateProgressWriter(ParseResult parse, string unit)
        => new(parse.InvocationConfiguration.Error, unit);

    private static double ToSeconds(TimeSpan time) => Math.Round(time.TotalSeconds, 3);
}
