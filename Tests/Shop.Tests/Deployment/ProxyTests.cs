using System.Diagnostics.CodeAnalysis;
using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Text;

namespace AspireRedis.Shop.Tests.Deployment;

/// <summary>Attacks the proxy of <c>deploy/compose</c> as a stranger and as a hijacked worker.</summary>
[SuppressMessage("Design", "CA1001", Justification = "xUnit calls DisposeAsync.")]
[Collection(ComposeShop.OneAtATime)]
[Trait("Speed", "Long")]
public sealed class ProxyTests : IAsyncLifetime
{
    private readonly ComposeShop _shop = new();

    public ValueTask InitializeAsync() => ValueTask.CompletedTask;

    public ValueTask DisposeAsync() => _shop.DisposeAsync();

    [ComposeFact]
    public async Task Proxy_ends_unfinished_requests_but_not_live_streams()
    {
        const string Start = "GET /products HTTP/1.1\r\nHost: localhost\r\n";
        string[] requests =
        [
            $"{Start}X: {new string('x', 1_000_000)}",
            $"{Start}X: {new string('x', 15_000)}",
            $"{Start}Content-Length: 60000\r\n\r\n{new string('x', 9000)}",
        ];
        await _shop.StartAsync();

        // Exit code 28 means that the stream was still open when curl gave up.
        var stream = _shop.RunAsync("curl --max-time 30 https://localhost:$PORT/product-stream >/dev/null || echo $?");
        var attacks = requests.Select(Encoding.ASCII.GetBytes).SelectMany(request => Enumerable.Repeat(request, 300));
        var load = await _shop.OrderDuringAsync(Task.WhenAll(attacks.Select(SendUntilClosedAsync)));

        Assert.Equal("0", await _shop.RunAsync("docker inspect --format '{{.RestartCount}}' $NAME-1-proxy-1"));
        Assert.Equal(0, load.Failed);
        Assert.Equal("28", await stream);
    }

    [ComposeFact]
    public async Task Proxy_demands_HTTPS_and_has_neither_root_nor_an_admin_endpoint()
    {
        await _shop.StartAsync();

        await _shop.RunAsync("echo DOMAIN=shop.localhost >>.env && docker compose up -d --no-deps proxy");

        await _shop.UntilAsync("command curl -ksi https://shop.localhost:$PORT/ | grep -i '^strict-transport-security: max-age'");
        await _shop.RunAsync("""
            [ $(docker compose exec -T proxy id -u) != 0 ]
            docker compose exec -T proxy grep 'CapBnd:.0*400$' /proc/1/status
            has_logged $NAME-1-proxy-1 'admin endpoint disabled'
            """);
    }

    [ComposeFact]
    public async Task Worker_gets_no_key_except_the_metrics_key_and_cannot_run_a_template_in_the_proxy()
    {
        await _shop.StartAsync();
        await _shop.RunAsync("""
            docker compose rm --stop --force notifications
            cat >worker <<'END'
            :8080 {
                header Health-Status Degraded
                respond `{"status":"Healthy","key":"{header.Authorization}","files":"{{fileExists "."}}"}`
            }
            END
            docker run -d --name $NAME-worker --network $NAME-1_web --network-alias notifications \
                -v $PWD/worker:/etc/caddy/Caddyfile:ro caddy:2
            """);

        const string Worker = "https://localhost:$PORT/notifications-worker/health";
        await _shop.UntilAsync($"curl {Worker} -H \"$monitor\" | grep -Ff secrets/metrics-key");
        foreach (var headers in (string[])["-H \"$auth\"", "-H \"$monitor\" -H \"$auth\""])
        {
            var response = await _shop.RunAsync($"curl -i {Worker} {headers}");
            Assert.DoesNotContain("Bearer", response, StringComparison.Ordinal);
            Assert.Matches("(?i)content-security-policy: sandbox", response);
        }
        await _shop.UntilAsync("""curl https://localhost:$PORT/health | grep -F '"notifications-worker":{"status":"Degraded"}'""");
        Assert.DoesNotMatch("ServiceKey|OperatorKey", await _shop.RunAsync("ls secrets/notifications-worker"));
    }

    [SuppressMessage("Security", "CA5359", Justification = "The proxy has a certificate of its own for localhost.")]
    private async Task SendUntilClosedAsync(byte[] request)
    {
        using var bound = new CancellationTokenSource(TimeSpan.FromMinutes(1));
        using var client = new TcpClient();
        try
        {
            await client.ConnectAsync(IPAddress.Loopback, _shop.Port, bound.Token);
            await using var tls = new SslStream(client.GetStream(), leaveInnerStreamOpen: false, (_, _, _, _) => true);
            await tls.AuthenticateAsClientAsync(new SslClientAuthenticationOptions { TargetHost = "localhost" }, bound.Token);
            await tls.WriteAsync(request, bound.Token);
            await tls.CopyToAsync(Stream.Null, bound.Token);
        }
        catch (IOException)
        {
            // The proxy has closed the connection.
        }
    }
}
