using System.Collections.Concurrent;
using System.Diagnostics;
using System.Net;
using AspireRedis.Harness;
using AspireRedis.ServiceDefaults;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Shop.Tests.Faults;

/// <summary>Records the attempts that the services' HTTP client makes. The instances of the other service have the ports 1, 2, 3.</summary>
public sealed class ServiceRetryTests : IAsyncLifetime
{
    private readonly CancellationTokenSource _customer = new();
    private readonly ConcurrentQueue<Uri> _attempts = [];
    private WebApplication _app = null!;
    private HttpClient _client = null!;

    public ValueTask InitializeAsync() => ValueTask.CompletedTask;

    public async ValueTask DisposeAsync()
    {
        _customer.Dispose();
        await _app.DisposeAsync();
    }

    [Theory]
    [InlineData(HttpStatusCode.ServiceUnavailable, 0, 4)]
    [InlineData(HttpStatusCode.ServiceUnavailable, 1, 4)]
    [InlineData(HttpStatusCode.ServiceUnavailable, 2, 1)]
    [InlineData(HttpStatusCode.TooManyRequests, 1, 1)]
    public async Task Refusal_is_retried_only_if_its_delay_is_short(HttpStatusCode status, int seconds, int expectedAttempts)
    {
        Start(instances: 1, (_, _) => Refusal(seconds, status));

        using var response = await SendAsync();

        Assert.Equal(expectedAttempts, _attempts.Count);
        Assert.Equal(status, response.StatusCode);
        Assert.Equal(TimeSpan.FromSeconds(seconds), response.Headers.RetryAfter?.Delta);
    }

    [Theory]
    [InlineData(1, 6)]
    [InlineData(2, 7)]
    public async Task Service_that_does_not_answer_gets_a_few_attempts_over_one_second(int instances, int expectedAttempts)
    {
        Start(instances, (_, _) => throw new HttpRequestException());
        var watch = Stopwatch.StartNew();

        await Assert.ThrowsAsync<HttpRequestException>(() => SendAsync());

        Assert.Equal(expectedAttempts, _attempts.Count);
        // Each of the five timers can fire a few milliseconds early.
        Assert.InRange(watch.ElapsedMilliseconds, 950, long.MaxValue);
    }

    [Fact]
    public async Task Lost_connections_and_refusals_share_one_limit_of_attempts()
    {
        Start(instances: 1, (_, _) => _attempts.Count % 2 == 0 ? Refusal(seconds: 0) : throw new HttpRequestException());

        using var response = await SendAsync();

        Assert.Equal(6, _attempts.Count);
    }

    [Fact]
    public async Task Each_attempt_goes_to_the_next_address_whatever_other_calls_do()
    {
        Start(instances: 3, (_, _) => throw new HttpRequestException());

        var calls = Enumerable.Range(0, 30).Select(number => SendAsync($"/{number}"));
        await Task.WhenAll(calls.Select(call => Assert.ThrowsAsync<HttpRequestException>(() => call)));

        var ports = _attempts.GroupBy(url => url.AbsolutePath, url => url.Port).Select(call => string.Concat(call));
        Assert.Equal([("12312312", 10), ("23123123", 10), ("31231231", 10)], ports.CountBy(order => order).Select(ToTuple).Order());

        static (string, int) ToTuple(KeyValuePair<string, int> count) => (count.Key, count.Value);
    }

    [Fact]
    public async Task Caller_gets_the_last_delay_after_all_addresses_have_asked_for_a_long_one()
    {
        Start(instances: 3, (_, _) => Refusal(seconds: 60 - _attempts.Count));

        using var response = await SendAsync();

        Assert.Equal([1, 2, 3], _attempts.Select(url => url.Port).Order());
        Assert.Equal(TimeSpan.FromSeconds(57), response.Headers.RetryAfter?.Delta);
    }

    [Fact]
    public async Task Address_with_a_long_delay_is_never_tried_again()
    {
        Start(instances: 2, (port, _) => port == 1 ? Refusal(seconds: 20) : throw new HttpRequestException());

        using var response = await SendAsync();

        Assert.Equal([1, 2, 2, 2, 2, 2, 2], _attempts.Select(url => url.Port).Order());
        Assert.Equal(TimeSpan.FromSeconds(20), response.Headers.RetryAfter?.Delta);
    }

    [Fact]
    public async Task Refusals_with_a_long_delay_do_not_open_the_circuit_breaker()
    {
        Start(instances: 1, (_, _) => Refusal(seconds: 20));

        for (var i = 0; i < 50; i++)
        {
            using var response = await SendAsync();
        }

        Assert.Equal(50, _attempts.Count);
    }

    [Theory]
    [InlineData("/a%20b/c?d=%2F", "http://127.0.0.1:1/a%20b/c?d=%2F")]
    [InlineData("https+http://other//elsewhere.example/", "http://127.0.0.1:1//elsewhere.example/")]
    [InlineData("http://unlisted.example:81/a", "http://unlisted.example:81/a")]
    [InlineData("https+http://unlisted/a", "https://unlisted/a")]
    [InlineData("http://[::1]/a", "http://[::1]/a")]
    public async Task Attempt_keeps_the_path_and_the_query(string url, string expected)
    {
        Start(instances: 1, (_, _) => new HttpResponseMessage(HttpStatusCode.OK));

        using var response = await SendAsync(url);

        Assert.Equal(expected, Assert.Single(_attempts).AbsoluteUri);
    }

    [Fact]
    public async Task Post_is_never_retried()
    {
        Start(instances: 2, (_, _) => throw new HttpRequestException());

        await Assert.ThrowsAsync<HttpRequestException>(() => SendAsync(method: HttpMethod.Post));

        Assert.Single(_attempts);
    }

    [Theory]
    [InlineData(HttpStatusCode.OK)]
    [InlineData(HttpStatusCode.ServiceUnavailable)]
    public async Task Running_attempt_is_the_last_one_after_the_customer_has_left(HttpStatusCode status)
    {
        Start(instances: 2, (_, attemptToken) =>
        {
            _customer.Cancel();
            attemptToken.ThrowIfCancellationRequested();
            return Refusal(seconds: 20, status);
        });

        using var response = await SendAsync();

        Assert.Single(_attempts);
        Assert.Equal(status, response.StatusCode);
    }

    private static HttpResponseMessage Refusal(int seconds, HttpStatusCode status = HttpStatusCode.ServiceUnavailable)
        => new(status) { Headers = { RetryAfter = new(TimeSpan.FromSeconds(seconds)) } };

    private void Start(int instances, Func<int, CancellationToken, HttpResponseMessage> answer)
    {
        var builder = TestHost.CreateWebBuilder();
        for (var port = 1; port <= instances; port++)
        {
            builder.Configuration[$"services:other:http:{port - 1}"] = $"http://127.0.0.1:{port}";
        }
        builder.AddServiceDefaults();
        builder.Services.AddServiceClient("other").ConfigurePrimaryHttpMessageHandler(() => new OtherService(_attempts, answer));
        _app = builder.Build();
        _client = _app.Services.GetRequiredService<IHttpClientFactory>().CreateClient("other");
    }

    private async Task<HttpResponseMessage> SendAsync(string url = "/", HttpMethod? method = null)
    {
        using var request = new HttpRequestMessage(method ?? HttpMethod.Put, url);
        request.StopRetriesOn(_customer.Token);
        return await _client.SendAsync(request).WaitAsync(Eventually.DefaultBound);
    }

    private sealed class OtherService(ConcurrentQueue<Uri> attempts, Func<int, CancellationToken, HttpResponseMessage> answer)
        : HttpMessageHandler
    {
        protected override Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
        {
            attempts.Enqueue(request.RequestUri!);
            return Task.FromResult(answer(request.RequestUri!.Port, cancellationToken));
        }
    }
}
