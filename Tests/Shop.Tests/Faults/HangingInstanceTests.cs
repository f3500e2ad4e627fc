using System.Net;
using System.Net.Sockets;
using AspireRedis.Harness;
using AspireRedis.ServiceDefaults;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Shop.Tests.Faults;

/// <summary>Tests the services' HTTP client with two instances of another service, one of which hangs.</summary>
public sealed class HangingInstanceTests
{
    [Fact]
    public async Task Requests_succeed_and_soon_avoid_an_instance_that_hangs()
    {
        var received = 0;
        await using var hanging = await StartAsync(async cancellationToken =>
        {
            Interlocked.Increment(ref received);
            await Task.Delay(Timeout.Infinite, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        });
        await using var healthy = await StartAsync(_ => Task.CompletedTask);
        await using var app = Client(hanging.Urls.Single(), healthy.Urls.Single(), TimeProvider.System);
        using var client = app.Services.GetRequiredService<IHttpClientFactory>().CreateClient("other");

        await AssertAllSucceedAsync();
        Assert.NotEqual(0, received);
        received = 0;
        await AssertAllSucceedAsync();

        Assert.Equal(0, received);

        async Task AssertAllSucceedAsync()
        {
            var root = new Uri("/", UriKind.Relative);
            foreach (var response in await Task.WhenAll(Enumerable.Range(0, 20).Select(_ => client.PutAsync(root, null))))
            {
                using (response)
                {
                    Assert.Equal(HttpStatusCode.OK, response.StatusCode);
                }
            }
        }
    }

    [Fact]
    public async Task Requests_succeed_and_soon_avoid_an_instance_that_does_not_accept_connections()
    {
        using var full = new Socket(SocketType.Stream, ProtocolType.Tcp);
        full.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        full.Listen(0);
        // The operating system ignores further connections until the program accepts this one.
        using var first = new TcpClient();
        await first.ConnectAsync((IPEndPoint)full.LocalEndPoint!);
        await using var healthy = await StartAsync(_ => Task.CompletedTask);
        using var attempts = new AttemptCounter(((IPEndPoint)full.LocalEndPoint!).Port);
        // This clock stands still, so that only the timeout of the connection can end the attempt.
        await using var app = Client($"http://{full.LocalEndPoint}", healthy.Urls.Single(), new FakeTimeProvider(), attempts);
        using var client = app.Services.GetRequiredService<IHttpClientFactory>().CreateClient("other");
        client.Timeout = TimeSpan.FromSeconds(60);

        for (var i = 0; i < 10; i++)
        {
            using var response = await client.PutAsync(new Uri("/", UriKind.Relative), null);
            Assert.Equal(HttpStatusCode.OK, response.StatusCode);
        }

        Assert.Equal(3, attempts.Count);
    }

    private static WebApplication Client(string first, string second, TimeProvider clock, AttemptCounter? attempts = null)
    {
        var builder = TestHost.CreateWebBuilder();
        builder.Configuration["services:other:http:0"] = first;
        builder.Configuration["services:other:http:1"] = second;
        builder.AddServiceDefaults();
        builder.Services.AddSingleton(clock);
        var client = builder.Services.AddServiceClient("other");
        if (attempts is not null)
        {
            client.AddHttpMessageHandler(() => attempts);
        }
        return builder.Build();
    }

    private static async Task<WebApplication> StartAsync(Func<CancellationToken, Task> answerAsync)
    {
        var builder = TestHost.CreateWebBuilder();
        var app = builder.Build();
        app.Urls.Add(ShopServices.NewUrl());
        app.MapPut("/", answerAsync);
        await app.StartAsync();
        return app;
    }

    /// <summary>Counts the attempts that pass the circuit breaker on their way to one port.</summary>
    private sealed class AttemptCounter(int port) : DelegatingHandler
    {
        public int Count { get; private set; }

        protected override Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
        {
            if (request.RequestUri!.Port == port)
            {
                Count++;
            }
            return base.SendAsync(request, cancellationToken);
        }
    }
}
