using System.Collections.Concurrent;
using System.Diagnostics;
using System.Net;
using System.Text.RegularExpressions;
using AspireRedis.Harness;
using AspireRedis.Topology;

namespace AspireRedis.Shop.Tests.Support;

/// <summary>Runs a copy of <c>deploy/compose</c>, and operates it with the commands of its README.</summary>
/// <remarks>Each host is a folder on a loop device. Scripts start on the first host, with the functions in <c>hosts.sh</c>.</remarks>
internal sealed class ComposeShop : IAsyncDisposable
{
    /// <summary>The collection of all tests that start a deployment. On a small machine, two would slow each other down.</summary>
    public const string OneAtATime = "Compose";

    public static readonly string Source = Path.Combine(Repository.Root, "deploy", "compose");
    public static readonly TimeSpan Bound = TimeSpan.FromMinutes(3);

    private static readonly string s_functions = Path.Combine(Repository.Root, "Tests", "Shop.Tests", "Deployment", "Support", "hosts.sh");
    private static readonly Lock s_lock = new();
    private static Task? s_images;

    private readonly TemporaryDirectory _root = new();
    // /dev/shm is on another disk than Docker's data.
    private readonly DirectoryInfo _backups = Directory.CreateDirectory($"/dev/shm/backups-{Guid.NewGuid():N}");
    private readonly ConcurrentQueue<Uri> _orders = [];
    private readonly HttpClient _http = new(new HttpClientHandler
    {
        // The proxy has a certificate of its own for localhost.
        ServerCertificateCustomValidationCallback = HttpClientHandler.DangerousAcceptAnyServerCertificateValidator,
    })
    { Timeout = TimeSpan.FromSeconds(30) };

    private Uri? _inventory;

    public int Port { get; } = PortAllocator.Next();

    public int Orders => _orders.Count;

    // The first three parts of the addresses of three hosts.
    private string Network => $"127.{Port / 256}.{Port % 256}";

    /// <summary>
    /// Returns the code block of the README or the runbooks that contains the text, or else the first command in the table row for this
    /// task.
    /// </summary>
    public static string Readme(string text)
    {
        var readme = File.ReadAllText(Path.Combine(Source, "README.md")) + File.ReadAllText(Path.Combine(Source, "../../docs/guides/runbooks.md"));
        var blocks = readme.Split("```").Where((_, index) => index % 2 == 1);
        return blocks.FirstOrDefault(block => block.Contains(text, StringComparison.Ordinal))
            ?? Regex.Matches(readme, $@"^\| {text}.*?`((\./|docker |curl ).*?)`", RegexOptions.Multiline).Single().Groups[1].Value;
    }

    /// <summary>Copies the files, and fills in <c>.env</c>.</summary>
    public Task InstallAsync(string settings) => RunAsync($"""
        cp -r '{Source}/.' . && cp .env.example .env && cat >>.env <<END
        COMPOSE_PROJECT_NAME=$NAME-1
        DOMAIN=localhost
        HTTP_PORT={PortAllocator.Next()}
        HTTPS_PORT={Port}
        BACKUP_DIR={_backups.FullName}
        {settings}
        END
        """);

    /// <summary>Starts the shop on one machine, and places ten orders.</summary>
    public async Task StartAsync(string settings = "")
    {
        _http.BaseAddress = new Uri($"https://localhost:{Port}");
        await PrepareAsync(settings);
        await RunAsync("start_one_machine");
        await OpenAsync();
    }

    /// <summary>Starts Redis on three hosts and the services on the first one, and places ten orders.</summary>
    public async Task StartHostsAsync(string version = "8.8")
    {
        _http.BaseAddress = new Uri($"http://{Network}.1:8080");
        _inventory = new Uri($"http://{Network}.1:8081");
        var unindented = Readme("COMPOSE_FILE").Replace(" ", "", StringComparison.Ordinal);
        var settings = unindented.Replace("10.0.0", Network, StringComparison.Ordinal);
        await PrepareAsync($"{settings}\nREDIS_VERSION={version}");
        await RunAsync("start_three_hosts");
        await UntilAsync("is_whole");
        await RunAsync($"ask 1 info server | grep -F redis_version:{version}");
        await OpenAsync();
    }

    public async Task ReadOperatorKeyAsync()
        => _http.DefaultRequestHeaders.Authorization = new("Bearer", await RunAsync("cat secrets/operator-key"));

    /// <summary>Runs a Bash script in the deployment's folder, and returns its output. The test fails if the script does.</summary>
    public async Task<string> RunAsync(string script)
    {
        var start = new ProcessStartInfo("timeout", ["8m", "bash", "-c", $". '{s_functions}'\n{script}"])
        {
            Environment = { ["ROOT"] = _root.Path, ["NAME"] = $"test{Port}", ["PORT"] = $"{Port}", ["NETWORK"] = Network },
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        var result = await Process.RunAndCaptureTextAsync(start);
        var exitCode = result.ExitStatus.ExitCode;
        Assert.True(exitCode == 0, $"Exit code {exitCode} in test{Port}: {script}\n{result.StandardOutput}{result.StandardError}");
        return result.StandardOutput.Trim();
    }

    /// <summary>Runs a command of the README with the address of this deployment.</summary>
    public Task<string> FollowReadmeAsync(string text)
        => RunAsync($"DOMAIN=localhost:{Port}\n{Readme(text).Replace("DOMAIN=shop.example.org", "", StringComparison.Ordinal)}");

    /// <summary>Repeats a command until it succeeds.</summary>
    public Task UntilAsync(string command) => RunAsync($"condition() {{\n{command}\n}}\neventually condition");

    public async Task OrderAsync(int count)
    {
        var wanted = Orders + count;
        await Eventually.TrueAsync(async () => await TryOrderAsync() && Orders >= wanted, $"test{Port} accepts orders", Bound);
    }

    /// <summary>Lets each customer place about five orders a second until the work ends.</summary>
    public async Task<OrderLoad> OrderDuringAsync(Task work, int customers = 1)
    {
        var results = new ConcurrentQueue<(bool Accepted, TimeSpan Duration)>();
        await Task.WhenAll(Enumerable.Range(0, customers).Select(async _ =>
        {
            while (!work.IsCompleted)
            {
                var pause = Task.Delay(200);
                var watch = Stopwatch.StartNew();
                var accepted = await TryOrderAsync();
                results.Enqueue((accepted, watch.Elapsed));
                await pause;
            }
        }));
        await work;
        return new OrderLoad(results.Count(r => r.Accepted), results.Count(r => !r.Accepted), results.Max(r => r.Duration));
    }

    /// <summary>Waits until the shop accepts orders, and checks that it still has each order that it has ever acknowledged.</summary>
    public async Task AssertNoOrderIsLostAsync()
    {
        await OrderAsync(1);
        var lost = 0;
        foreach (var order in _orders)
        {
            await Eventually.HoldsAsync(async () =>
            {
                using var response = await _http.GetAsync(order);
                Assert.True(response.StatusCode is HttpStatusCode.OK or HttpStatusCode.NotFound, $"{response.StatusCode}");
                lost += response.IsSuccessStatusCode ? 0 : 1;
            }, "the shop answers", Bound);
        }
        Assert.True(lost == 0, $"test{Port} has lost {lost} of {Orders} orders.");
    }

    /// <summary>Kills the primary of three hosts, and checks that the shop continues with all orders.</summary>
    public async Task AssertFailoverWorksAsync()
    {
        await UntilAsync("is_whole");
        await RunAsync("docker kill $(redis $(primary))");
        await OrderAsync(3);
        await AssertNoOrderIsLostAsync();
    }

    /// <summary>Removes the deployment. If <c>COMPOSE_TEST_LOGS</c> names a folder, the logs are saved there first.</summary>
    public async ValueTask DisposeAsync()
    {
        await RunAsync("remove_everything");
        _http.Dispose();
        _backups.Delete(recursive: true);
        _root.Dispose();
    }

    private async Task PrepareAsync(string settings)
    {
        lock (s_lock)
        {
            // The second line would copy the images to a server.
            var publish = Readme("dotnet publish").Trim().Split('\n')[0];
            s_images ??= RunAsync($"cd '{Repository.Root}'\n{publish}");
        }
        await s_images;
        await RunAsync("add_disk 1");
        await InstallAsync(settings);
    }

    private async Task OpenAsync()
    {
        await ReadOperatorKeyAsync();
        await Eventually.HoldsAsync(() => _http.PutProductAsync("chair", 100_000, inventory: _inventory), "the shop is available", Bound);
        await OrderAsync(10);
    }

    private async Task<bool> TryOrderAsync()
    {
        try
        {
            using var response = await _http.PostAsJsonAsync("/orders",
                new { userId = "88", email = "a@example.org", lines = new[] { new { sku = "chair", quantity = 1 } } });
            _orders.Enqueue(response.EnsureSuccessStatusCode().Headers.Location!);
            return true;
        }
        catch (Exception e) when (e is HttpRequestException or TaskCanceledException)
        {
            return false;
        }
    }
}

/// <summary>The results of the orders that were placed during some work.</summary>
internal sealed record OrderLoad(int Accepted, int Failed, TimeSpan Slowest);
