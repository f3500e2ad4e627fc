using System.Net;
using AspireRedis.Coordination;
using AspireRedis.WebDefaults;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.TestHost;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Time.Testing;
using StackExchange.Redis;

namespace AspireRedis.Shop.Tests.Endpoints;

/// <summary>Tests which exceptions become status 503, and what the caller learns about its change.</summary>
[Trait("Speed", "Fast")]
public sealed class UnavailabilityTests
{
    private static readonly RedisServerException s_full = new(RedisErrorKind.OutOfMemory, CommandFlags.None, "OOM");
    private static readonly RedisServerException s_forbidden = new(RedisErrorKind.NoPermission, CommandFlags.None, "NOPERM");

    public static TheoryData<Exception, string> TransientFailures => new()
    {
        { new NotDurableException(1, 0, TimeSpan.Zero, RedisResult.Create(1)).ForMainChange(), "The change was made" },
        { new NotDurableException(1, 0, TimeSpan.Zero, RedisResult.Create(1)), "The outcome is unknown" },
        { new RedisOutcomeUnknownException(new IOException()), "The outcome is unknown" },
        { new RedisUnavailableException(new IOException()), "did not accept" },
        { new TransactionTimeoutException(TimeSpan.Zero), "did not accept" },
        { new TransactionRejectedException(s_full), "did not accept" },
        { s_full, "unavailable or full" },
        { new LeaseLostException("a"), "Another request" },
    };

    public static TheoryData<Exception> Outages =>
    [
        new RedisUnavailableException(new IOException()),
        new RedisOutcomeUnknownException(new IOException()),
        s_full,
        new HttpRequestException("Connection refused"),
        new HttpIOException(HttpRequestError.ResponseEnded),
    ];

    public static TheoryData<Exception> LocalRefusals =>
    [
        new RegionNotActiveException("eu", "us", 7),
        new RedisOutcomeUnknownException(new RegionNotActiveException("eu", "us", 7)),
        new LeaseNotAcquiredException("sofa", TimeSpan.Zero),
        new TransactionTimeoutException(TimeSpan.Zero),
        new ServiceUnavailableException("Inventory.Api", TimeSpan.FromSeconds(1)),
    ];

    [Theory]
    [MemberData(nameof(Outages))]
    public async Task Outage_raises_the_delay_of_later_callers(Exception outage)
    {
        var delays = await GetDelaysAsync(Enumerable.Repeat(outage, 51));

        Assert.Equal([.. Enumerable.Repeat(1, 25), .. Enumerable.Repeat(2, 25), 3], delays);
    }

    [Theory]
    [MemberData(nameof(LocalRefusals))]
    public async Task Standby_region_and_busy_lock_get_one_second_and_raise_no_delay(Exception refusal)
    {
        var outage = new RedisUnavailableException(new IOException());

        var delays = await GetDelaysAsync([.. Enumerable.Repeat(outage, 25), .. Enumerable.Repeat(refusal, 50), outage]);

        Assert.Equal([.. Enumerable.Repeat(1, 75), 2], delays);
    }

    [Fact]
    public async Task Caller_gets_the_delay_that_another_service_has_requested()
    {
        var delays = await GetDelaysAsync([new ServiceUnavailableException("Inventory.Api", TimeSpan.FromSeconds(17))]);

        Assert.Equal([17], delays);
    }

    [Theory]
    [MemberData(nameof(TransientFailures))]
    public async Task Transient_failure_response_explains_whether_the_request_was_applied(Exception failure, string expected)
    {
        using var response = await RespondToAsync(failure);

        Assert.Equal(HttpStatusCode.ServiceUnavailable, response.StatusCode);
        Assert.Equal(TimeSpan.FromSeconds(1), response.Headers.RetryAfter?.Delta);
        Assert.Contains(expected, await response.Content.ReadAsStringAsync(), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Missing_permission_is_treated_as_a_bug_and_not_as_an_outage()
    {
        using var response = await RespondToAsync(new TransactionRejectedException(s_forbidden));

        Assert.Equal(HttpStatusCode.InternalServerError, response.StatusCode);
    }

    /// <summary>Sends one request for each failure while the clock stands still. Returns the seconds of each Retry-After.</summary>
    private static async Task<List<int>> GetDelaysAsync(IEnumerable<Exception> failures)
    {
        var remaining = new Queue<Exception>(failures);
        await using var app = ServiceDefaultsTests.Build(
            routes => routes.MapGet("/", _ => throw remaining.Dequeue()).AllowAnonymous(),
            services => services.AddSingleton<TimeProvider>(new FakeTimeProvider()));
        await app.StartAsync();
        using var client = app.GetTestClient();
        List<int> delays = [];
        while (remaining.Count > 0)
        {
            using var response = await client.GetAsync("/");
            delays.Add((int)response.Headers.RetryAfter!.Delta!.Value.TotalSeconds);
        }
        return delays;
    }

    private static async Task<HttpResponseMessage> RespondToAsync(Exception failure)
    {
        await using var app = ServiceDefaultsTests.Build(routes => routes.MapGet("/", _ => throw failure).AllowAnonymous());
        await app.StartAsync();
        using var client = app.GetTestClient();
        return await client.GetAsync("/");
    }
}
