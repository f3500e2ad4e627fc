using System.Net;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.AspNetCore.Authorization;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;
using static AspireRedis.Pages.Tests.Support.PageHost;

namespace AspireRedis.Pages.Tests;

/// <summary>Tests who may view the page and who may act.</summary>
public sealed class PageAccessTests
{
    private static readonly object s_all = new { stream = Mails };

    [Fact]
    public async Task Operator_page_requires_an_authorization_policy_outside_development()
        => Assert.Contains("ViewPolicy", (await Assert.ThrowsAsync<InvalidOperationException>(
            () => StartAsync(environment: "Staging", map: app => app.MapOperatorPage()))).Message, StringComparison.Ordinal);

    [Theory]
    [InlineData("default")]
    [InlineData("scheme")]
    [InlineData("named")]
    [InlineData("built")]
    [InlineData("view")]
    public async Task Policy_that_only_demands_a_sign_in_does_not_open_the_page(string kind)
    {
        var refusal = await Assert.ThrowsAsync<InvalidOperationException>(() => StartAsync(configure: AddPolicy, map: app => Map(app)));
        await using var host = await StartAsync(environment: "Development", configure: AddPolicy, map: app => Map(app));
        using var customer = host.ClientOf("eve");
        customer.DefaultRequestHeaders.Host = "shop.example";

        Assert.Contains("more than a sign-in", refusal.Message, StringComparison.Ordinal);
        Assert.Equal((403, 403, 403), await StatusesAsync(customer));

        static void AddPolicy(IServiceCollection services)
            => services.AddAuthorizationBuilder().AddPolicy("members", policy => policy.RequireAuthenticatedUser());

        IEndpointConventionBuilder Map(WebApplication app) => kind switch
        {
            "default" => app.MapOperatorPage().RequireAuthorization(),
            "scheme" => app.MapOperatorPage().RequireAuthorization(new AuthorizeAttribute { AuthenticationSchemes = "name" }),
            "named" => app.MapOperatorPage().RequireAuthorization("members"),
            "built" => app.MapOperatorPage().RequireAuthorization(policy => policy.RequireAuthenticatedUser()),
            _ => app.MapOperatorPage(configure: page => page.ViewPolicy = "members"),
        };
    }

    [Fact]
    public async Task Policy_for_operators_protects_the_page_in_a_group_that_demands_a_sign_in()
    {
        await using var host = await StartAsync(map: app => app
            .MapGroup("").RequireAuthorization()
            .MapOperatorPage().RequireAuthorization(policy => policy.RequireUserName("ann")));
        using var customer = host.ClientOf("eve");
        using var staff = host.ClientOf("ann");

        Assert.Equal((403, 403, 403), await StatusesAsync(customer));
        Assert.Equal((200, 200, 403), await StatusesAsync(staff));
    }

    [Fact]
    public async Task Page_for_an_unknown_deployment_refuses_to_start()
        => await Assert.ThrowsAsync<InvalidOperationException>(
            () => StartAsync(environment: "Development",
                map: app => app.MapOperatorPage(configure: page => page.ConnectionName = "other")));

    [Fact]
    public async Task Operator_page_without_an_authorization_policy_responds_only_to_localhost()
    {
        await using var host = await StartAsync(environment: "Development", map: app => app.MapOperatorPage());
        using var http = host.ClientOf(null);
        Assert.Equal((200, 200, 200), await StatusesAsync(http));

        // The name of an attacker's site can resolve to this machine.
        http.DefaultRequestHeaders.Host = "evil.example";

        Assert.Equal((403, 403, 403), await StatusesAsync(http));
    }

    [Theory]
    [InlineData("X-Forwarded-For", "203.0.113.9")]
    [InlineData("X-Forwarded-For", "127.0.0.1")]
    [InlineData("Forwarded", "for=203.0.113.9")]
    [InlineData("X-Original-For", "127.0.0.1:1234")]
    public async Task Forwarded_request_is_not_local(string header, string value)
    {
        await using var host = await StartAsync(environment: "Development", map: app => app.MapOperatorPage());
        using var http = host.ClientOf(null);
        http.DefaultRequestHeaders.Add(header, value);

        Assert.Equal((403, 403, 403), await StatusesAsync(http));
    }

    [Theory]
    [InlineData("Development", null, null, 401, 401)]
    [InlineData("Development", null, "vic", 403, 403)]
    [InlineData("Development", null, "ann", 200, 200)]
    [InlineData("Production", null, null, 401, 401)]
    [InlineData("Production", null, "ann", 200, 403)]
    [InlineData("Production", "viewers", "vic", 403, 403)]
    [InlineData("Production", "viewers", "ann", 200, 200)]
    public async Task RequireAuthorization_applies_in_each_environment(
        string environment, string? action, string? user, int viewing, int acting)
    {
        await using var host = await StartAsync(
            environment: environment,
            map: app => app.MapOperatorPage(configure: page => page.ActionPolicy = action).RequireAuthorization("operators"));
        using var http = host.ClientOf(user);

        Assert.Equal((viewing, viewing, acting), await StatusesAsync(http));
    }

    [Theory]
    [InlineData(false, 401)]
    [InlineData(true, 403)]
    public async Task Default_policy_of_a_route_group_applies_even_with_AllowAnonymous(bool allowsAnonymous, int status)
    {
        var staff = new AuthorizationPolicyBuilder().RequireUserName("eve").Build();
        void Configure(IServiceCollection services) => services.AddAuthorizationBuilder().SetDefaultPolicy(staff);
        await using var host = await StartAsync(configure: Configure, map: app =>
        {
            var group = app.MapGroup("").RequireAuthorization();
            (allowsAnonymous ? group.AllowAnonymous() : group).MapOperatorPage();
        });
        using var nobody = host.ClientOf(null);
        using var user = host.ClientOf("eve");

        Assert.Equal((status, status, status), await StatusesAsync(nobody));
        Assert.Equal((200, 200, 403), await StatusesAsync(user));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Stranger_neither_floods_the_audit_log_nor_hides_a_viewer(bool bypassesMiddleware)
    {
        await using var host = await StartAsync(map: app =>
        {
            var group = app.MapGroup("");
            (bypassesMiddleware ? group.AllowAnonymous() : group).MapOperatorPage(configure: Protect);
        });
        using var nobody = host.ClientOf(null);
        using var viewer = host.ClientOf("vic");

        for (var i = 0; i < 20; i++)
        {
            await StatusesAsync(nobody);
            await host.QueryAsync("records?id=7");
        }
        await StatusesAsync(viewer);

        const string Refusal = "vic from 127.0.0.1 was refused /operations/api/dead-letters/delete-all with status 403.";
        await Eventually.TrueAsync(() => host.Audit.Contains(Refusal), "the viewer's action is logged");
        Assert.Equal(10, host.Audit.Count(line => line.StartsWith("A user without a name", StringComparison.Ordinal)));
        Assert.Equal(20, host.Audit.Count(line => line == "vic from 127.0.0.1 read /operations/api/records with id=7."));
    }

    [Theory]
    [InlineData("viewers", "operators", null, 401, 401)]
    [InlineData("viewers", "operators", "eve", 403, 403)]
    [InlineData("viewers", "operators", "vic", 200, 403)]
    [InlineData("viewers", "operators", "ann", 200, 200)]
    [InlineData("viewers", null, "ann", 200, 403)]
    [InlineData(null, "operators", "vic", 403, 403)]
    [InlineData(null, "operators", "ann", 200, 200)]
    public async Task Policies_decide_who_may_view_and_who_may_act(string? view, string? action, string? user, int viewing, int acting)
    {
        await using var host = await StartAsync(
            map: app => app.MapOperatorPage(configure: page => (page.ViewPolicy, page.ActionPolicy) = (view, action)));
        using var http = host.ClientOf(user);

        Assert.Equal((viewing, viewing, acting), await StatusesAsync(http));
    }

    [Fact]
    public async Task Viewer_changes_nothing_even_if_a_route_group_allows_anonymous_access()
    {
        await using var host = await StartAsync(map: app => app.MapGroup("").AllowAnonymous().MapOperatorPage(configure: Protect));
        await host.KillAsync(new MailRequested("1", "Hello"));
        using var viewer = host.ClientOf("vic");
        using var nobody = host.ClientOf(null);

        Assert.Equal((200, 200, 403), await StatusesAsync(viewer));
        Assert.Equal((200, 403, 403), await StatusesAsync(nobody));

        Assert.False((await host.QueryAsync("overview")).GetProperty("mayAct").GetBoolean());
        Assert.Single(await host.EventsAsync("dead"));
    }

    [Theory]
    [InlineData("Sec-Fetch-Site", "cross-site", "application/json", 403)]
    [InlineData("Sec-Fetch-Site", "same-site", "application/json", 403)]
    [InlineData("Origin", "http://evil.example", "application/json", 403)]
    [InlineData("Origin", "null", "application/json", 403)]
    [InlineData("Accept", "*/*", "text/plain", 415)]
    [InlineData("Sec-Fetch-Site", "same-origin", "application/json", 200)]
    public async Task Request_from_another_site_changes_nothing(string header, string value, string contentType, int status)
    {
        await using var host = await StartAsync();
        await host.KillAsync(new MailRequested("1", "Hello"));
        using var http = host.ClientOf("ann");
        http.DefaultRequestHeaders.Add(header, value);
        using var body = new StringContent("""{"stream":"mails"}""", null, contentType);

        using var response = await http.PostAsync("dead-letters/delete-all", body);

        Assert.Equal((status, status == 200 ? 0 : 1), ((int)response.StatusCode, (await host.EventsAsync("dead")).Count));
    }

    [Fact]
    public async Task Each_action_is_logged_on_one_line_with_its_user_and_outcome()
    {
        await using var host = await StartAsync();

        await host.ActAsync("groups/pause", new { stream = Mails, group = "mailers" });
        await host.ActAsync("groups/pause", new { stream = Mails, group = "a\nb" }, HttpStatusCode.NotFound);

        const string Start = "ann from 127.0.0.1 requested /operations/api/groups/pause with ";
        Assert.Equal(
        [
            Start + """{"stream":"mails","group":"mailers"}. Outcome: {"count":1}.""",
            Start + """{"stream":"mails","group":"a\nb"}. Outcome: refused with status 404.""",
        ], host.Audit);
    }

    [Fact]
    public async Task URL_without_a_trailing_slash_gets_a_relative_redirect()
    {
        await using var host = await StartAsync();
        using var http = host.ClientOf(null);

        using var response = await http.GetAsync("/operations");

        Assert.Equal("./operations/", $"{response.Headers.Location}");
    }

    private static async Task<(int Page, int Query, int Action)> StatusesAsync(HttpClient http)
    {
        using var page = await http.GetAsync("../");
        using var query = await http.GetAsync("overview");
        using var action = await http.PostAsJsonAsync("dead-letters/delete-all", s_all);
        return ((int)page.StatusCode, (int)query.StatusCode, (int)action.StatusCode);
    }
}
