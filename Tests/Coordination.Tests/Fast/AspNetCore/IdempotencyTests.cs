using System.Net;
using System.Net.Http.Json;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Coordination.Tests.Fast.AspNetCore;

public sealed class IdempotencyTests(RedisFixture redis) : IdempotencyTestBase(redis), IClassFixture<RedisFixture>
{
    [Fact]
    public async Task Repeated_request_gets_the_first_response_and_a_changed_body_gets_422()
    {
        var first = await PostAsync("/untyped");
        var again = await PostAsync("/untyped", key: $"\"{_key}\"");

        Assert.Equal((HttpStatusCode.Created, "1"), (first.Status, first.Body));
        Assert.Equal((first, 1), (again, _runs));
        Assert.Equal(HttpStatusCode.UnprocessableEntity, (await PostAsync("/untyped", amount: 2)).Status);
        Assert.Equal(HttpStatusCode.UnprocessableEntity, (await PostAsync("/typed")).Status);
        Assert.Equal(HttpStatusCode.BadRequest, (await PostAsync("/untyped", key: "")).Status);
        Assert.Equal(HttpStatusCode.BadRequest, (await PostAsync("/untyped", key: new string('k', 256))).Status);
        Assert.Equal(1, await Store.BalanceAsync("a"));
    }

    [Fact]
    public async Task Idempotency_keys_are_scoped_to_the_caller()
        => Assert.Equal(["1", "2", "3", "1"],
            [(await PostAsync("/value", user: "ann")).Body, (await PostAsync("/value", user: "bob")).Body, (await PostAsync("/value")).Body,
            (await PostAsync("/value", user: "ann")).Body]);

    [Theory]
    [InlineData("/untyped", HttpStatusCode.Created)]
    [InlineData("/typed", HttpStatusCode.OK)]
    [InlineData("/value", HttpStatusCode.OK)]
    public async Task Retry_after_a_failure_that_follows_the_commit_gets_the_committed_response(
        string path, HttpStatusCode status)
    {
        _afterCommit = () => throw new FormatException();
        Assert.Equal(status, (await PostAsync(path)).Status);
        await Store.TransactAsync(tx => tx.CreditAsync("a", 10));
        _afterCommit = () => Task.CompletedTask;

        var retry = await PostAsync(path);

        Assert.Equal((status, "1", 11), (retry.Status, retry.Body, await Store.BalanceAsync("a")));
    }

    [Fact]
    public async Task Duplicate_request_waits_for_the_original_even_if_its_client_has_disconnected()
    {
        var (mayEnd, leaving) = (new TaskCompletionSource(), new CancellationTokenSource());
        _mayCommit = mayEnd.Task;
        var first = PostAsync("/value", cancellationToken: leaving.Token);
        await _hasStarted.Task;
        await leaving.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => first);

        var second = PostAsync("/value");
        mayEnd.SetResult();

        Assert.Equal(("1", 1), ((await second).Body, _runs));
    }

    [Fact]
    public async Task Concurrent_duplicate_gets_409_when_waiting_is_disabled()
    {
        var mayEnd = new TaskCompletionSource();
        _mayCommit = mayEnd.Task;
        var first = PostAsync("/impatient");
        await _hasStarted.Task;

        Assert.Equal(HttpStatusCode.Conflict, (await PostAsync("/impatient")).Status);

        mayEnd.SetResult();
        Assert.Equal("1", (await first).Body);
    }

    [Fact]
    public async Task Repeated_request_gets_410_after_its_stored_response_was_deleted()
    {
        using var http = new HttpClient { BaseAddress = new Uri(_app.Urls.First()) };
        (await http.DeleteAsync((await PostAsync("/untyped")).Location)).EnsureSuccessStatusCode();

        Assert.Equal((HttpStatusCode.Gone, 1), ((await PostAsync("/untyped")).Status, _runs));
    }

    [Fact]
    public async Task Invalid_request_does_not_consume_its_idempotency_key()
    {
        using var http = new HttpClient { BaseAddress = new Uri(_app.Urls.First()), DefaultRequestHeaders = { { "Idempotency-Key", _key } } };

        Assert.Equal(HttpStatusCode.BadRequest, (await http.PostAsJsonAsync("/value", "not a credit")).StatusCode);
        Assert.Equal(HttpStatusCode.OK, (await PostAsync("/value")).Status);
    }
}
