using System.Diagnostics;
using System.Globalization;
using System.Text.Json;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using StackExchange.Redis;

namespace AspireRedis.Pages.Tests.Tour;

/// <summary>Runs the AppHost as a program, as <c>./run</c> does, and examines it with the files and tools that a user has.</summary>
internal sealed class RunningShop : IAsyncDisposable
{
    private static readonly TimeSpan s_startBound = TimeSpan.FromMinutes(5);
    // Each job runs once in this time, and each idle consumer calls Redis twice. A shorter sample would depend on when it begins.
    private static readonly TimeSpan s_idlePeriod = TimeSpan.FromMinutes(1);

    private readonly TemporaryDirectory _directory = new();
    private readonly ServiceProcess _appHost;
    private Dictionary<string, string> _endpoints = [];

    /// <param name="settings">The arguments of the AppHost, such as <c>--Redis:Topology=cluster</c>.</param>
    public RunningShop(params string[] settings)
    {
        string[] arguments =
            [BuiltProject.Path("AppHost"), $"--Redis:Mode={RedisMode.Executable}", $"--Run:Directory={_directory.Path}", .. settings];
        _appHost = ServiceProcess.Start("dotnet", arguments, DashboardSettings(), workingDirectory: Path.Combine(Repository.Root, "AppHost"));
    }

    /// <summary>Gets a value from <c>endpoints.env</c>.</summary>
    public string this[string name] => _endpoints.GetValueOrDefault(name, "");

    private string EndpointsFile => Path.Combine(_directory.Path, "endpoints.env");

    private string RegionsFile => Path.Combine(_directory.Path, "regions.json");

    /// <summary>Returns the environment of an AppHost's launch profile, but with free ports and without a login.</summary>
    public static Dictionary<string, string?> DashboardSettings() => new()
    {
        ["DOTNET_ENVIRONMENT"] = "Development",
        ["ASPNETCORE_ENVIRONMENT"] = "Development",
        ["ASPIRE_ALLOW_UNSECURED_TRANSPORT"] = "true",
        ["ASPIRE_DASHBOARD_UNSECURED_ALLOW_ANONYMOUS"] = "true",
        ["ASPNETCORE_URLS"] = $"http://localhost:{Topology.PortAllocator.Next()}",
        ["ASPIRE_DASHBOARD_OTLP_ENDPOINT_URL"] = $"http://localhost:{Topology.PortAllocator.Next()}",
        ["ASPIRE_RESOURCE_SERVICE_ENDPOINT_URL"] = $"http://localhost:{Topology.PortAllocator.Next()}",
    };

    public async Task WaitUntilStartedAsync()
    {
        await Eventually.TrueAsync(() => File.Exists(EndpointsFile) || _appHost.HasExited, "the shop has started", s_startBound);
        Assert.False(_appHost.HasExited, _appHost.Output);
        var lines = await File.ReadAllLinesAsync(EndpointsFile);
        _endpoints = lines.Select(line => line.Split('=', 2)).ToDictionary(pair => pair[0], pair => pair[1].Trim('\''));
    }

    /// <summary>Runs the program behind <c>eng/doctor</c> and <c>eng/region</c>.</summary>
    public async Task<(int ExitCode, string Output)> RunToolAsync(params string[] arguments)
    {
        var tool = BuiltProject.Path("src/Tool", assembly: "aspireredis");
        var environment = new Dictionary<string, string?> { ["RUN_ENDPOINTS"] = EndpointsFile, ["REGION_CONFIG"] = RegionsFile };
        await using var process = ServiceProcess.StartDotNet(tool, environment, arguments);
        var exitCode = await process.WaitForExitAsync();
        return (exitCode, process.Output);
    }

    /// <summary>Types a command into <c>eng/redis-cli</c>, and returns the reply.</summary>
    public async Task<string> RunRedisCliAsync(string command, string options = "")
    {
        var environment = new Dictionary<string, string?> { ["RUN_ENDPOINTS"] = EndpointsFile, ["TYPED"] = command };
        string[] arguments = ["-c", $"eng/redis-cli {options} <<<\"$TYPED\""];
        await using var process = ServiceProcess.Start("bash", arguments, environment, workingDirectory: Repository.Root);
        await process.WaitForExitAsync();
        return (await File.ReadAllTextAsync(process.LogFile)).Trim();
    }

    /// <summary>Returns the commands per second of all servers, including those in scripts and on replicas.</summary>
    public async Task<double> MeasureCommandRateAsync()
    {
        var servers = await ListServersAsync();
        var before = await CountAsync();
        var watch = Stopwatch.StartNew();
        await Task.Delay(s_idlePeriod);
        var seconds = watch.Elapsed.TotalSeconds;
        return (await CountAsync() - before) / seconds;

        async Task<long> CountAsync()
        {
            var answers = await Task.WhenAll(servers.Select(server => AskAsync(server, "INFO", "stats")));
            var counts = answers.Select(stats => stats.Split("total_commands_processed:")[1].Split('\r')[0]);
            return counts.Sum(count => long.Parse(count, CultureInfo.InvariantCulture));
        }
    }

    /// <summary>Returns the problems that the logs, <c>ACL LOG</c> and the doctor show.</summary>
    public async Task<List<string>> FindProblemsAsync()
    {
        var problems = await DashboardLogs.ReadWarningsAsync(this["DASHBOARD_URL"]);
        foreach (var server in await ListServersAsync())
        {
            var log = await AskAsync(server, "--json", "ACL", "LOG", "128");
            problems.AddRange(FindRefusals(log, hasRegions: File.Exists(RegionsFile)));
        }

        var (exitCode, report) = await RunToolAsync("doctor");
        if (exitCode != 0 || report.Contains("Not examined", StringComparison.Ordinal))
        {
            problems.Add($"doctor: {report}");
        }

        return problems;
    }

    /// <summary>Returns the unexpected entries in the output of <c>redis-cli --json ACL LOG</c>.</summary>
    public static IEnumerable<string> FindRefusals(string json, bool hasRegions = false)
    {
        foreach (var entry in JsonElement.Parse(json).EnumerateArray())
        {
            var user = $"{entry.GetProperty("username")}";
            var reason = $"{entry.GetProperty("reason")}";
            var subject = $"{entry.GetProperty("object")}";

            // Each region has its own passwords. So the active region's Sentinels, which must not reconfigure the standby, fail to sign
            // in there: as sentinel, or as ctl once an agent has set them up. In a switch, the former primary gets the password of
            // region-standby only after its data was checked.
            var isFromOtherRegion = hasRegions && reason == "auth" && user is "sentinel" or "ctl" or "region-standby";
            if (!isFromOtherRegion && !RefusedCommands.IsDispensable(subject))
            {
                yield return $"ACL LOG: {user}, {reason} {subject}, from {entry.GetProperty("client-info")}";
            }
        }
    }

    public async ValueTask DisposeAsync()
    {
        await _appHost.StopAsync(TimeSpan.FromMinutes(2));
        await _appHost.DisposeAsync();
        _directory.Dispose();
    }

    private static async Task<string> AskAsync(Server server, params string[] command)
    {
        var (host, port) = (server.Address.Split(':')[0], server.Address.Split(':')[1]);
        var environment = new Dictionary<string, string?> { ["REDISCLI_AUTH"] = server.Login.Password };
        string[] arguments = ["-h", host, "-p", port, "--user", server.Login.User ?? "default", .. command];
        await using var process = ServiceProcess.Start("redis-cli", arguments, environment);
        await process.WaitForExitAsync();
        return await File.ReadAllTextAsync(process.LogFile);
    }

    private async Task<List<Server>> ListServersAsync()
    {
        if (File.Exists(RegionsFile))
        {
            var settings = JsonSerializer.Deserialize<Dictionary<string, string>>(await File.ReadAllTextAsync(RegionsFile))!;
            var witnesses = RedisConnectionString.Parse(settings["Regions:Witnesses"]);
            var addresses = witnesses.EndPoints.Select(EndPointCollection.ToString);
            return [.. ServersOf(region: 0), .. ServersOf(region: 1), .. addresses.Select(address => new Server(address, witnesses))];

            IEnumerable<Server> ServersOf(int region)
            {
                var connection = RedisConnectionString.Parse(settings[$"Regions:Regions:{region}:ConnectionString"]);
                return settings[$"Regions:Regions:{region}:Servers"].Split(',').Select(address => new Server(address, connection));
            }
        }

        using var http = new HttpClient();
        using var system = JsonDocument.Parse(await http.GetStringAsync($"{this["ORDERS_URL"]}/system"));
        var login = new ConfigurationOptions { User = this["REDIS_USER"], Password = this["REDIS_PASSWORD"] };
        var reachedAt = this["REDIS_ENDPOINTMAP"].Split(',', StringSplitOptions.RemoveEmptyEntries)
            .Select(pair => pair.Split('='))
            .ToDictionary(pair => pair[0], pair => pair[1]);
        return [.. system.RootElement.GetProperty("servers").EnumerateArray()
            .Select(server => $"{server.GetProperty("address")}")
            .Select(address => new Server(reachedAt.GetValueOrDefault(address, address), login))];
    }

    private sealed record Server(string Address, ConfigurationOptions Login);
}
