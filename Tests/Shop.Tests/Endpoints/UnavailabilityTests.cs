using System.Net;
using AspireRedis.Coordination;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.TestHost;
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
        { new NotDurableException(1, 0, TimeSpan.Zero, RedisResult.Create(1)), "The change was made" },
        { new RedisOutcomeUnknownException(new IOException()), "The outcome is unknown" },
        { new RedisUnavailableException(new IOException()), "did not accept" },
        { new TransactionTimeoutException(TimeSpan.Zero), "did not accept" },
        { new TransactionRejectedException(s_full), "did not accept" },
        { s_full, "unavailable or full" },
        { new LeaseLostException("a"), "Another request" },
    };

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

    private static async Task<HttpResponseMessage> RespondToAsync(Exception failure)
    {
        await using var app = ServiceDefaultsTests.Build(routes => routes.MapGet("/", _ => throw failure).AllowAnonymous());
        await app.StartAsync();
        using var client = app.GetTestClient();
        return await client.GetAsync("/");
    }
}
