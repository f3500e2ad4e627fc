using System.Security.Claims;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using Microsoft.AspNetCore.Antiforgery;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.DataProtection;
using Microsoft.AspNetCore.Diagnostics;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Mvc;
using Microsoft.AspNetCore.Mvc.ApiExplorer;
using Microsoft.AspNetCore.Mvc.Filters;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.AspNetCore.Idempotency;

/// <summary>Tests idempotent requests with the different kinds of endpoints, content and results.</summary>
[Trait("Speed", "Fast")]
public sealed class IdempotentEndpointTests(RedisFixture redis) : IClassFixture<RedisFixture>, IAsyncLifetime
{
    private const int TooLarge = (1024 * 1024) + 1;

    private readonly string _name = $"e{Guid.NewGuid():N}";
    private readonly List<WebApplication> _apps = [];
    private readonly HttpClient _http = new();
    private int _runs;

    private IRedisStore Store => _apps[0].Services.GetRequiredService<IRedisStore>();

    public ValueTask InitializeAsync() => ValueTask.CompletedTask;

    public async ValueTask DisposeAsync()
    {
        _http.Dispose();
        await Task.WhenAll(_apps.Select(app => app.DisposeAsync().AsTask()));
    }

    [Theory]
    [InlineData("text")]
    [InlineData("value")]
    [InlineData("route")]
    [InlineData("file")]
    [InlineData("problem")]
    [InlineData("empty")]
    [InlineData("null")]
    public async Task Idempotent_endpoint_returns_every_result_type_like_an_ordinary_endpoint(string kind)
    {
        await StartAsync(app =>
        {
            app.MapGet("/accounts/{id}", (string id) => id).WithName("account");
            app.MapPost("/ordinary", Create);
            app.MapPost("/", (IIdempotentRequest request) => request.CommitAsync(async tx =>
            {
                await tx.CreditAsync("a");
                return Create();
            })).RequireIdempotencyKey(options => options.IsOptional = true);
        });
        var expected = await PostAsync("/ordinary");

        Assert.Equal([expected, expected, expected], [await PostAsync(), await PostAsync(), await PostAsync(key: null)]);
        Assert.Equal(2, await Store.BalanceAsync("a"));

        object? Create() => kind switch
        {
            "null" => null,
            "text" => "held",
            "value" => new Account(7),
            "route" => TypedResults.CreatedAtRoute(new Account(7), "account", new { id = "a" }),
            "file" => Results.Stream(new MemoryStream("ticket"u8.ToArray()), "application/pdf"),
            "problem" => Results.Problem("Declined.", statusCode: 500),
            _ => Results.NoContent(),
        };
    }

    [Fact]
    public async Task Controller_action_commits_once_and_supports_MVC_results()
    {
        await StartAsync(app => app.MapControllers().RequireIdempotencyKey(options => options.IsOptional = true));

        var first = await PostAsync("/accounts/a");
        var taken = await PostAsync("/accounts/a", key: "other");

        Assert.Equal((201, """{"balance":1}""", $"{_http.BaseAddress}accounts/a"), (first.Status, first.Body, first.Location));
        Assert.Equal(first, await PostAsync("/accounts/a"));
        Assert.Equal((409, "application/problem+json"), (taken.Status, taken.Type));
        // The action's attribute overrides the options of MapControllers.
        Assert.Equal(400, (await PostAsync("/accounts/b", key: null)).Status);
        Assert.Equal(await PostAsync("/numbers", key: "number"), await PostAsync("/numbers", key: "number"));
    }

    [Fact]
    public async Task Idempotent_attribute_works_on_a_fallback_route_and_respects_Produces()
    {
        await StartAsync(app => app.MapFallbackToController("/{*path}", nameof(FallbackController.Draw), "Fallback"));

        var first = await PostAsync("/any");

        Assert.Equal((200, "text/json"), (first.Status, first.Type));
        Assert.Equal(first, await PostAsync("/any"));
    }

    [Fact]
    public void Idempotent_controller_action_throws_when_Redis_is_not_registered()
    {
        using var services = new ServiceCollection().BuildServiceProvider();
        var action = new ActionContext(new DefaultHttpContext { RequestServices = services }, new(), new());

        Assert.Throws<InvalidOperationException>(
            () => ((IAuthorizationFilter)new RequireIdempotencyKeyAttribute()).OnAuthorization(new(action, [])));
    }

    [Theory]
    [InlineData("tid sub", 2)]
    [InlineData("oid", 0)]
    [InlineData("", 0)]
    public async Task Signed_in_caller_is_identified_only_by_the_configured_claims(string claims, int runs)
    {
        var tenant = "a";
        await StartAsync(app =>
        {
            app.Use((context, next) =>
            {
                context.User = new(new ClaimsIdentity([new Claim("sub", "1"), new Claim("tid", tenant)], "test"));
                return next(context);
            });
            app.MapPost("/", () => ++_runs)
                .RequireIdempotencyKey(key => key.CallerClaims = claims.Split(' ', StringSplitOptions.RemoveEmptyEntries));
        });

        await PostAsync();
        tenant = "b";

        Assert.Contains(runs == 0 ? "CallerClaims" : "2", (await PostAsync()).Body, StringComparison.Ordinal);
        Assert.Equal(runs, _runs);
    }

    [Fact]
    public async Task Order_of_the_configured_claims_does_not_change_the_caller()
    {
        var first = await StartAsync(app => Map(app, "sub", "tid"));
        var second = await StartAsync(app => Map(app, "tid", "sub"));

        Assert.Equal(await PostAsync(first), await PostAsync(second));

        void Map(WebApplication app, params string[] claims)
        {
            app.Use((context, next) =>
            {
                context.User = new(new ClaimsIdentity([new Claim("sub", "1"), new Claim("tid", "a")], "test"));
                return next(context);
            });
            app.MapPost("/", () => ++_runs).RequireIdempotencyKey(key => key.CallerClaims = claims);
        }
    }

    [Theory]
    [InlineData(false, 422)]
    [InlineData(true, 200)]
    public async Task Repeated_request_with_a_different_host_name_is_rejected_by_default(bool ignoreHost, int status)
    {
        await StartAsync(app => app.MapPost("/", () => ++_runs).RequireIdempotencyKey(key => key.IgnoreHost = ignoreHost));
        await PostAsync();

        _http.DefaultRequestHeaders.Host = "other.example";

        Assert.Equal((status, 1), ((await PostAsync()).Status, _runs));
    }

    [Theory]
    [InlineData("header")]
    [InlineData("length")]
    [InlineData("abort")]
    [InlineData("clear")]
    public async Task Transaction_is_not_committed_when_its_HTTP_response_is_malformed(string kind)
    {
        await StartAsync(app => app.MapPost("/", (IIdempotentRequest request) => request.CommitAsync(async tx =>
        {
            await tx.CreditAsync("a");
            return new BrokenResult(kind);
        })).RequireIdempotencyKey());

        Assert.Equal((500, 0), ((await PostAsync()).Status, await Store.BalanceAsync("a")));
    }

    [Theory]
    [InlineData(false, 200)]
    [InlineData(true, 422)]
    public async Task Exception_frees_the_idempotency_key_unless_the_endpoint_read_the_request_id(
        bool readsId, int status)
    {
        await StartAsync(app => app.MapPost("/", (int amount, IIdempotentRequest request) =>
        {
            var id = readsId ? request.Id : "";
            return amount > 0 ? id : throw new FormatException();
        }).RequireIdempotencyKey());

        Assert.Equal((500, status), ((await PostAsync("/?amount=0")).Status, (await PostAsync("/?amount=1")).Status));
    }

    [Fact]
    public async Task Error_response_is_stored_if_the_endpoint_read_the_request_id()
    {
        await StartAsync(app => app.MapPost("/", (IIdempotentRequest request) => Results.BadRequest(request.Id)).RequireIdempotencyKey());

        Assert.Equal(await PostAsync(), await PostAsync());
    }

    [Fact]
    public async Task Stored_response_keeps_headers_set_by_callbacks()
    {
        await StartAsync(app => app.MapPost("/", (HttpResponse response) =>
        {
            response.OnStarting(() => Task.FromResult(response.Headers.Location = "/late"));
        }).RequireIdempotencyKey());

        await PostAsync();

        Assert.Equal("/late", (await PostAsync()).Location);
    }

    [Fact]
    public async Task Retried_request_restarts_the_retention_period_of_its_idempotency_key()
    {
        await StartAsync(app => app.MapPost("/", (IIdempotentRequest request) => Results.Text(request.Id, statusCode: ++_runs == 1 ? 503 : 200))
            .RequireIdempotencyKey());
        await using var connection = await ConnectionMultiplexer.ConnectAsync(redis.ConnectionString);
        var before = await KeysAsync();
        await PostAsync();
        var claim = (await KeysAsync()).Except(before).Single(key => key.Contains(":key:", StringComparison.Ordinal));
        await connection.GetDatabase().KeyExpireAsync(claim, TimeSpan.FromHours(1));

        await PostAsync();

        Assert.True(await connection.GetDatabase().KeyTimeToLiveAsync(claim) > TimeSpan.FromHours(23));
    }

    [Fact]
    public async Task Response_waits_for_a_commit_that_the_endpoint_did_not_await()
    {
        await StartAsync(app => app.MapPost("/", (IIdempotentRequest request) =>
        {
            _ = request.CommitAsync(tx => tx.CreditAsync("a"));
        }).RequireIdempotencyKey());

        Assert.Equal(("1", 1), ((await PostAsync()).Body, await Store.BalanceAsync("a")));
    }

    [Theory]
    [InlineData("key", 200, 500)]
    [InlineData(null, 200, 500)]
    [InlineData("key", 409, 409)]
    public async Task Endpoint_cannot_report_success_after_its_final_commit_has_failed(string? key, int returned, int sent)
    {
        await StartAsync(app => app.MapPost("/", async (IIdempotentRequest request) =>
        {
            await Record.ExceptionAsync(() => request.CommitAsync<string>(_ => throw new IOException()));
            return Results.StatusCode(returned);
        }).RequireIdempotencyKey(options => options.IsOptional = true));

        Assert.Equal(sent, (await PostAsync(key: key)).Status);
    }

    [Theory]
    [InlineData("1", null, 400)]
    [InlineData("1", "", 400)]
    [InlineData("00000000-0000-0000-0000-000000000000", null, 400)]
    [InlineData("1", "ann", 200)]
    public async Task Guessable_key_is_refused_unless_the_caller_is_identified(string key, string? caller, int status)
    {
        await StartAsync(app => app.MapPost("/", () => "address").RequireIdempotencyKey(options => options.Caller = _ => new(caller)));
        _http.DefaultRequestHeaders.Add("Idempotency-Key", key);

        Assert.Equal(status, (await PostAsync(key: null)).Status);
    }

    [Fact]
    public async Task Invalid_request_leaves_nothing_in_Redis_if_its_client_disconnects_early()
    {
        using var disconnection = new CancellationTokenSource();
        var ended = new TaskCompletionSource();
        await StartAsync(Map, configure: services => services.InterceptCommits(DisconnectAsync));
        var before = await KeysAsync();

        await Record.ExceptionAsync(() => PostAsync());
        await ended.Task.WaitAsync(Eventually.DefaultBound);

        Assert.True(disconnection.IsCancellationRequested);
        Assert.Empty((await KeysAsync()).Except(before));

        void Map(WebApplication app)
        {
            app.Use(async (context, next) =>
            {
                context.RequestAborted = disconnection.Token;
                await Record.ExceptionAsync(() => next(context));
                ended.SetResult();
            });
            app.MapPost("/", () => Results.BadRequest()).RequireIdempotencyKey();
        }

        async Task<CommitOutcome> DisconnectAsync(Commit commit, IStorage storage)
        {
            var outcome = await storage.CommitAsync(commit);
            if (commit.Durability == Durability.Memory)
            {
                await disconnection.CancelAsync();
            }
            return outcome;
        }
    }

    [Fact]
    public async Task Stored_response_is_replayed_even_when_Redis_is_out_of_memory()
    {
        await using var own = await OwnServers.StartAsync(new() { Replicas = 1, Sentinels = 0 });
        await using var client = await TestClient.ConnectAsync(own.ConnectionString);
        await using var app = await TestApp.StartAsync(
            own.ConnectionString, _ => { }, app => app.MapPost("/", () => ++_runs).RequireIdempotencyKey());
        await app.PostAsync("/", "known");

        await client.Database.ExecuteAsync("CONFIG", "SET", "maxmemory", 1);

        Assert.Equal(("200 1", "500"), (await app.PostAsync("/", "known"), (await app.PostAsync("/", "new"))[..3]));
    }

    [Fact]
    public async Task Idempotent_attribute_also_works_on_a_minimal_API_endpoint()
    {
        await StartAsync(app => app.MapPost("/", [RequireIdempotencyKey] () => ++_runs));

        Assert.Equal(["1", "1"], [(await PostAsync()).Body, (await PostAsync()).Body]);
    }

    [Fact]
    public async Task Form_is_compared_by_its_fields_after_the_antiforgery_check()
    {
        await StartAsync(app =>
        {
            app.UseAntiforgery();
            app.MapGet("/token", (IAntiforgery tokens, HttpContext context) => tokens.GetAndStoreTokens(context).RequestToken);
            app.MapPost("/", ([FromForm] int amount) => $"paid {amount} in run {++_runs}").RequireIdempotencyKey();
        });

        Assert.Equal(400, (await PayAsync("forged", "10")).Status);
        Assert.Equal("paid 10 in run 1", (await PayAsync(await _http.GetStringAsync("/token"), "10")).Body);
        Assert.Equal("paid 10 in run 1", (await PayAsync(await _http.GetStringAsync("/token"), "10")).Body);
        Assert.Equal(422, (await PayAsync(await _http.GetStringAsync("/token"), "999")).Status);

        Task<Reply> PayAsync(string token, string amount)
            => PostAsync(content: new FormUrlEncodedContent([new("__RequestVerificationToken", token), new("amount", amount)]));
    }

    [Fact]
    public async Task Upload_is_compared_by_its_files_and_not_by_its_boundary()
    {
        await StartAsync(app => app.MapPost("/", async (IFormFile file) =>
        {
            using var reader = new StreamReader(file.OpenReadStream());
            return $"{(await reader.ReadToEndAsync())[^3..]} in run {++_runs}";
        }).DisableAntiforgery().RequireIdempotencyKey());
        var broken = new StringContent("--b\r\nno end") { Headers = { ContentType = new("multipart/form-data") } };

        Assert.Equal(400, (await PostAsync(content: broken)).Status);
        Assert.Equal(["one in run 1", "one in run 1"], [(await UploadAsync("one")).Body, (await UploadAsync("one")).Body]);
        Assert.Equal(422, (await UploadAsync("two")).Status);

        Task<Reply> UploadAsync(string end) => PostAsync(
            content: new MultipartFormDataContent { { new StringContent(new string('x', 100_000) + end), "file", "a.txt" } });
    }

    [Fact]
    public async Task Request_fails_if_a_middleware_has_already_consumed_its_body()
    {
        await StartAsync(app =>
        {
            app.Use(async (context, next) =>
            {
                await context.Request.Body.CopyToAsync(Stream.Null);
                await next(context);
            });
            app.MapPost("/", () => ++_runs).RequireIdempotencyKey();
        });

        Assert.Equal((500, 0), ((await PostAsync(content: new StringContent("10"))).Status, _runs));
    }

    [Fact]
    public async Task Error_page_does_not_require_its_own_idempotency_key()
    {
        await StartAsync(app =>
        {
            app.UseExceptionHandler("/error");
            var group = app.MapGroup("").RequireIdempotencyKey();
            group.MapPost("/", string () => throw new FormatException());
            group.MapPost("/error", () => "sorry");
        });

        Assert.Equal("sorry", (await PostAsync()).Body);
    }

    [Fact]
    public async Task Each_application_has_its_own_idempotency_keys()
    {
        var billing = await StartAsync(app => app.MapPost("/", () => "charged").RequireIdempotencyKey(), "Billing");
        var checkout = await StartAsync(
            app => app.MapPost("/", async () => $"ordered and {(await PostAsync(billing)).Body}").RequireIdempotencyKey(), "Checkout");
        var renamed = await StartAsync(
            app => app.MapPost("/", () => "again").RequireIdempotencyKey(options => options.ApplicationName = "Billing"), "Invoices");

        Assert.Equal("ordered and charged", (await PostAsync(checkout)).Body);
        Assert.Equal("charged", (await PostAsync(renamed)).Body);
    }

    [Theory]
    [InlineData("text/event-stream")]
    [InlineData("text/plain")]
    public async Task Endless_response_is_refused_even_if_the_endpoint_catches_the_exception(string type)
    {
        await StartAsync(app => app.MapPost("/", async (HttpResponse response) =>
        {
            response.ContentType = type;
            await Record.ExceptionAsync(async () =>
            {
                while (true)
                {
                    await response.Body.WriteAsync(new byte[1000]);
                }
            });
        }).RequireIdempotencyKey());

        var reply = await PostAsync();

        Assert.Equal(500, reply.Status);
        Assert.Contains("must be stored", reply.Body, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Response_is_replayed_after_IgnoreHost_has_changed(bool ignoredHost)
    {
        var before = await StartAsync(app => app.MapPost("/", () => ++_runs).RequireIdempotencyKey(key => key.IgnoreHost = ignoredHost));
        var after = await StartAsync(app => app.MapPost("/", () => ++_runs).RequireIdempotencyKey(key => key.IgnoreHost = !ignoredHost));

        Assert.Equal(["1", "1"], [(await PostAsync(before)).Body, (await PostAsync(after)).Body]);
    }

    [Theory]
    [InlineData("text/plain", TooLarge)]
    [InlineData("text/event-stream", 1)]
    public async Task Transaction_is_not_committed_when_its_HTTP_response_cannot_be_stored(string type, int length)
    {
        await StartAsync(app => app.MapPost("/", (IIdempotentRequest request) => request.CommitAsync(async tx =>
        {
            await tx.CreditAsync("a");
            return Results.Text(new string('x', length), type);
        })).RequireIdempotencyKey());

        var reply = await PostAsync();

        Assert.Contains("must be stored", reply.Body, StringComparison.Ordinal);
        Assert.Equal((500, 0), (reply.Status, await Store.BalanceAsync("a")));
    }

    [Theory]
    [InlineData("not a number")]
    [InlineData("-1")]
    public async Task Invalid_request_leaves_nothing_in_Redis(string amount)
    {
        await StartAsync(app => app.MapPost("/", (int amount, IIdempotentRequest request) => request.CommitAsync(
            async tx => await tx.BalanceAsync("a") + amount < 0 ? Results.BadRequest() : Results.Ok())).RequireIdempotencyKey());
        var before = await KeysAsync();

        Assert.Equal(400, (await PostAsync($"/?amount={amount}")).Status);

        Assert.Empty((await KeysAsync()).Except(before));
        Assert.Equal(200, (await PostAsync("/?amount=1")).Status);
    }

    [Theory]
    [InlineData("key")]
    [InlineData(null)]
    public async Task Write_that_bypasses_the_idempotency_API_throws_a_helpful_error(string? key)
    {
        await StartAsync(app => app.MapPost("/", (IRedisStore store) => store.TransactAsync(tx => tx.CreditAsync("a")))
            .RequireIdempotencyKey(options => options.IsOptional = true));

        var reply = await PostAsync(key: key);

        Assert.Contains("IIdempotentRequest.CommitAsync", reply.Body, StringComparison.Ordinal);
        Assert.Equal((500, 0), (reply.Status, await Store.BalanceAsync("a")));
    }

    [Fact]
    public async Task Repeatable_write_takes_effect_in_each_attempt()
    {
        await StartAsync(app => app.MapPost("/", async (IRedisStore store) =>
        {
            var balance = await store.TransactAsync(tx => tx.CreditAsync("a"), new() { IsRepeatable = true });
            return balance == 1 ? Results.StatusCode(503) : Results.Ok();
        }).RequireIdempotencyKey());

        Assert.Equal((503, 200, 200), ((await PostAsync()).Status, (await PostAsync()).Status, (await PostAsync()).Status));
        Assert.Equal(2, await Store.BalanceAsync("a"));
    }

    [Theory]
    [InlineData("key")]
    [InlineData(null)]
    public async Task Client_gets_the_committed_response_regardless_of_what_the_endpoint_does_next(string? key)
    {
        Exception? second = null;
        await StartAsync(app => app.MapPost("/", async (IIdempotentRequest request) =>
        {
            await request.CommitAsync(tx => tx.CreditAsync("a"));
            second = await Record.ExceptionAsync(() => request.CommitAsync(tx => tx.CreditAsync("a")));
            return Results.Conflict("something else");
        }).RequireIdempotencyKey(options => options.IsOptional = true));

        var reply = await PostAsync(key: key);

        Assert.Equal((200, "1", 1), (reply.Status, reply.Body, await Store.BalanceAsync("a")));
        Assert.IsType<InvalidOperationException>(second);
    }

    [Fact]
    public async Task Replayed_response_omits_the_cookie()
    {
        await StartAsync(app => app.MapPost("/", (IIdempotentRequest request, HttpResponse response) =>
        {
            response.Cookies.Append("session", "secret");
            response.Headers.ETag = "\"1\"";
            return request.CommitAsync(tx => tx.CreditAsync("a"));
        }).RequireIdempotencyKey());
        _http.DefaultRequestHeaders.Add("Idempotency-Key", _name);

        using var first = await _http.PostAsync("/", null);
        using var again = await _http.PostAsync("/", null);

        Assert.Single(first.Headers.GetValues("Set-Cookie"));
        Assert.False(again.Headers.Contains("Set-Cookie"));
        Assert.Equal(("\"1\"", "true"), (again.Headers.ETag?.Tag, again.Headers.GetValues("Idempotent-Replayed").Single()));
    }

    [Fact]
    public async Task OpenAPI_document_describes_the_idempotency_header_and_responses()
    {
        await StartAsync(app =>
        {
            app.MapControllers().RequireIdempotencyKey(options => options.IsOptional = true);
            app.MapPost("/typed", (IIdempotentRequest request) => request.CommitAsync(_ => Task.FromResult(TypedResults.Accepted("/"))))
                .RequireIdempotencyKey();
        });

        var descriptions = _apps[0].Services.GetRequiredService<IApiDescriptionGroupCollectionProvider>().ApiDescriptionGroups.Items
            .SelectMany(group => group.Items).Select(api =>
            {
                var header = api.ParameterDescriptions.SingleOrDefault(parameter => parameter.Name == "Idempotency-Key");
                var statuses = string.Join(' ', api.SupportedResponseTypes.Select(response => response.StatusCode).Order());
                return $"{api.HttpMethod} {api.RelativePath}, required: {header?.IsRequired}, {statuses}";
            });

        Assert.Equal(
            [
                "GET accounts/{id}, required: , 200",
                "POST accounts/{id}, required: True, 200 400 409 422",
                "POST numbers, required: False, 200 400 409 422",
                "POST typed, required: True, 202 400 409 422",
            ],
            descriptions.Order(StringComparer.Ordinal));
    }

    /// <summary>Starts an application, and returns its address.</summary>
    private async Task<string> StartAsync(
        Action<WebApplication> map, string application = "Shop", Action<IServiceCollection>? configure = null)
    {
        var builder = TestHost.CreateWebBuilder(redis.ConnectionString);
        builder.AddRedisCoordination().Named(_name).Configure(options => options.ApplicationName = application);
        builder.Services.AddEndpointsApiExplorer().AddAntiforgery().AddDataProtection().UseEphemeralDataProtectionProvider();
        builder.Services.AddControllers().AddApplicationPart(typeof(AccountsController).Assembly);
        configure?.Invoke(builder.Services);
        var app = builder.Build();
        _apps.Add(app);
        app.UseExceptionHandler(new ExceptionHandlerOptions
        {
            ExceptionHandler = context => context.Response.WriteAsync(context.Features.Get<IExceptionHandlerFeature>()!.Error.Message),
        });
        map(app);
        await app.StartAsync();
        if (_apps.Count == 1)
        {
            _http.BaseAddress = new Uri(app.Urls.Single());
        }
        return app.Urls.Single();
    }

    private async Task<Reply> PostAsync(string url = "/", string? key = "key", HttpContent? content = null)
    {
        using var request = new HttpRequestMessage(HttpMethod.Post, url) { Content = content };
        if (key is not null)
        {
            request.Headers.Add("Idempotency-Key", key + _name);
        }
        using var response = await _http.SendAsync(request);
        return new((int)response.StatusCode, await response.Content.ReadAsStringAsync(), response.Content.Headers.ContentType?.MediaType,
            response.Headers.Location?.ToString());
    }

    /// <summary>Returns all keys, except receipts, reports and partition counts, whose number does not grow with the requests.</summary>
    private async Task<List<string>> KeysAsync()
    {
        await using var connection = await ConnectionMultiplexer.ConnectAsync($"{redis.ConnectionString},allowAdmin=true");
        var keys = (string[])(await connection.GetDatabase().ExecuteAsync("KEYS", "*"))!;
        return [.. keys.Where(key => !key.StartsWith("commit:", StringComparison.Ordinal)
            && !key.StartsWith(UserKeys.Reporters, StringComparison.Ordinal)
            && !key.EndsWith(":partitions", StringComparison.Ordinal) && !key.EndsWith(":secret", StringComparison.Ordinal))];
    }

    private sealed record Reply(int Status, string Body, string? Type, string? Location);

    private sealed class BrokenResult(string kind) : IResult
    {
        public async Task ExecuteAsync(HttpContext httpContext)
        {
            httpContext.Response.Headers.Location = kind == "header" ? "/Müller" : "/";
            httpContext.Response.ContentLength = kind == "length" ? 100 : null;
            await httpContext.Response.WriteAsync("partial");
            if (kind == "abort")
            {
                httpContext.Abort();
            }
            if (kind == "clear")
            {
                httpContext.Response.Clear();
            }
        }
    }
}

public sealed class FallbackController(IIdempotentRequest request) : ControllerBase
{
    [RequireIdempotencyKey, Produces("text/json")]
    public async Task<IActionResult> Draw() => await request.CommitAsync(_ => Task.FromResult(Guid.NewGuid()));
}

[ApiController]
public sealed class AccountsController(IIdempotentRequest request) : ControllerBase
{
    [HttpGet("/accounts/{id}")]
    public ActionResult<string> Find(string id) => Ok(id);

    [HttpPost("/accounts/{id}"), RequireIdempotencyKey]
    public async Task<IActionResult> Open(string id) => await request.CommitAsync<IActionResult>(async tx =>
    {
        if (await tx.BalanceAsync(id) > 0)
        {
            return Conflict();
        }
        return CreatedAtAction(nameof(Find), new { id }, new Account(await tx.CreditAsync(id)));
    });

    [HttpPost("/numbers")]
    public ActionResult<Guid> Draw() => Ok(Guid.NewGuid());
}
