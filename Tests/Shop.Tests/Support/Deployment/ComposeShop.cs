using System.Collections.Concurrent;
using System.Diagnostics;
using System.Net;
using System.Net.Http.Json;
using System.Text.RegularExpressions;
using AspireRedis.Harness;
using AspireRedis.Topology;

namespace AspireRedis.Shop.Tests.Support;

/// <summary>Runs a copy of <c>deploy/compose</c>, and operates it with the commands of its README.</summary>
internal sealed class ComposeShop : IAsyncDisposable
{
    public const string Servers = "redis-1 redis-2 redis-3";
    public const string Sentinels = "sentinel-1 sentinel-2 sentinel-3";
    public static readonly string Source = Path.Combine(Repository.Root, "deploy", "compose");
    public static readonly TimeSpan Bound = TimeSpan.FromMinutes(3);

    // Each "host" is a folder beside this deployment, and the tests already run as root.
    private const string Prelude = """
        set -eo pipefail
        curl() { command curl --insecure --silent --show-error --fail-with-body "$@"; }
        sudo() { "$@"; }
        ssh() { (mkdir -p "$ROOT/$1" && cd "$ROOT/$1" && shift && env -u COMPOSE_PROJECT_NAME "$@"); }
        export -f ssh
        export RSYNC_RSH="bash -c 'ssh \"\$@\"' -" NoBuild=true
        cli() { docker compose exec -T "$1" sh /shop/node cli "${@:2}"; }
        lose() { docker compose rm --force --stop "$1" && docker volume rm "$COMPOSE_PROJECT_NAME"_"$1"; }
        auth="Authorization: Bearer $(cat secrets/operator-key 2>/dev/null || true)"
        """;

    private static Task? s_images;

    private readonly TemporaryDirectory _root = new();
    // /dev/shm is on another disk than Docker's data.
    private readonly DirectoryInfo _backups = Directory.CreateDirectory($"/dev/shm/backups-{Guid.NewGuid():N}");
    private readonly HttpClient _http;
    private readonly ConcurrentQueue<Uri> _orders = [];

    public ComposeShop() => _http = new(new HttpClientHandler
    {
        // The proxy has a certificate of its own for localhost.
        ServerCertificateCustomValidationCallback = HttpClientHandler.DangerousAcceptAnyServerCertificateValidator,
    })
    { BaseAddress = new Uri($"https://localhost:{Port}"), Timeout = TimeSpan.FromSeconds(10) };

    public int Port { get; } = PortAllocator.Next();

    public int Orders => _orders.Count;

    /// <summary>
    /// Returns the code block of the README or the runbooks that contains the text, or else the first command in the table row for this
    /// task.
    /// </summary>
    public static string Readme(string text)
    {
        var readme = File.ReadAllText(Path.Combine(Source, "README.md")) + File.ReadAllText(Path.Combine(Source, "../../docs/runbooks.md"));
        return readme.Split("```").Where((_, index) => index % 2 == 1).FirstOrDefault(block => block.Contains(text, StringComparison.Ordinal))
            ?? Regex.Matches(readme, $@"^\| {text}.*?`((\./|docker |curl ).*?)`", RegexOptions.Multiline).Single().Groups[1].Value;
    }

    /// <summary>Copies the files, and fills in <c>.env</c>.</summary>
    public Task InstallAsync(string settings) => RunAsync($"""
        for n in $(seq 100 250); do grep -qF 172.16.$n.1 /proc/net/fib_trie || break; done
        cp -r '{Source}/.' . && cp .env.example .env && cat >>.env <<END
        DOMAIN=localhost
        SUBNET=172.16.$n
        HTTP_PORT={PortAllocator.Next()}
        HTTPS_PORT={Port}
        BACKUP_DIR={_backups.FullName}
        {settings}
        END
        """);

    /// <summary>Starts the shop, and places ten orders.</summary>
    public async Task StartAsync(string settings = "")
    {
        await (s_images ??= RunAsync($"cd '{Repository.Root}'\n{Readme("dotnet publish")}"));
        await InstallAsync(settings);
        await RunAsync("docker compose up -d");
        await ReadOperatorKeyAsync();
        await Eventually.HoldsAsync(() => _http.PutProductAsync("chair", 100_000), "the shop is available", Bound);
        await OrderAsync(10);
    }

    public async Task ReadOperatorKeyAsync()
        => _http.DefaultRequestHeaders.Authorization = new("Bearer", await RunAsync("cat secrets/operator-key"));

    /// <summary>Runs a Bash script in the deployment's folder, and returns its output. The test fails if the script does.</summary>
    public async Task<string> RunAsync(string script)
    {
        using var process = Process.Start(new ProcessStartInfo("timeout", ["8m", "bash", "-c", $"{Prelude}\n{script}"])
        {
            WorkingDirectory = Directory.CreateDirectory(Path.Combine(_root.Path, "shop")).FullName,
            Environment = { ["ROOT"] = _root.Path, ["COMPOSE_PROJECT_NAME"] = $"test{Port}", ["PORT"] = $"{Port}" },
            RedirectStandardOutput = true, RedirectStandardError = true,
        })!;
        var output = await Task.WhenAll(process.StandardOutput.ReadToEndAsync(), process.StandardError.ReadToEndAsync());
        await process.WaitForExitAsync();
        Assert.True(process.ExitCode == 0, $"Exit code {process.ExitCode}: {script}\n{output[0]}{output[1]}");
        return output[0].Trim();
    }

    /// <summary>Runs a command of the README with the address of this deployment.</summary>
    public Task<string> FollowReadmeAsync(string text)
        => RunAsync($"DOMAIN=localhost:{Port}\n{Readme(text).Replace("DOMAIN=shop.example.org", "", StringComparison.Ordinal)}");

    /// <summary>Repeats a script until it succeeds.</summary>
    public Task UntilAsync(string script) => Eventually.HoldsAsync(() => RunAsync(script), script, Bound);

    /// <summary>Returns the name of the server that is the primary for most Sentinels.</summary>
    public async Task<string> PrimaryAsync() => "redis-" + (await RunAsync(
        $"for name in {Sentinels}; do cli $name sentinel get-master-addr-by-name shop | sed -n 1p; done | sort | sed -n 2p"))[^1];

    public async Task OrderAsync(int count)
    {
        var wanted = Orders + count;
        await Eventually.TrueAsync(async () => await TryOrderAsync() && Orders >= wanted, "the shop accepts orders", Bound);
    }

    /// <summary>Places about five orders a second until the work ends.</summary>
    public async Task OrderDuringAsync(Task work)
    {
        while (!work.IsCompleted)
        {
            await Task.WhenAll(TryOrderAsync(), Task.Delay(200));
        }
        await work;
    }

    /// <summary>Waits until the shop accepts orders, and checks that it still has each order that it has ever acknowledged.</summary>
    public async Task AssertNoOrderIsLostAsync()
    {
        await UntilAsync($"for name in {Servers}; do docker compose exec -T $name sh /shop/node healthy; done");
        await Eventually.HoldsAsync(() => _http.PutProductAsync("chair", 100_000), "the shop accepts writes", Bound);
        var lost = 0;
        foreach (var order in _orders)
        {
            await Eventually.HoldsAsync(async () =>
            {
                using var response = await _http.GetAsync(order);
                Assert.True(response.StatusCode is HttpStatusCode.OK or HttpStatusCode.NotFound, $"{response.StatusCode}");
                lost += response.IsSuccessStatusCode ? 0 : 1;
            }, "the shop answers");
        }
        Assert.True(lost == 0, $"{lost} of {Orders} orders are lost.");
    }

    public async Task AssertFailoverWorksAsync()
    {
        await AssertNoOrderIsLostAsync();
        var primary = await PrimaryAsync();
        await RunAsync($"docker compose kill {primary}");
        await OrderAsync(3);
        await RunAsync($"docker compose start {primary}");
        await AssertNoOrderIsLostAsync();
    }

    /// <summary>Removes the deployment. If <c>COMPOSE_TEST_LOGS</c> names a folder, the logs are saved there first.</summary>
    public async ValueTask DisposeAsync()
    {
        await RunAsync("""
            [ -e secrets ] || exit 0
            docker compose logs --timestamps --no-color >"${COMPOSE_TEST_LOGS:-$ROOT}/$COMPOSE_PROJECT_NAME.log"
            mine=--filter=name=^$COMPOSE_PROJECT_NAME
            docker ps --all --quiet $mine | xargs -r docker rm --force --volumes
            docker volume ls --quiet $mine | xargs -r docker volume rm
            # Docker 20 can miscount the endpoints of a network, and then keeps it. The next test takes another subnet.
            docker network ls --quiet $mine | xargs -r docker network rm || true
            """);
        _http.Dispose();
        _backups.Delete(recursive: true);
        _root.Dispose();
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
