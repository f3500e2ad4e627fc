using System.Collections.Concurrent;
using System.Net;
using System.Runtime.CompilerServices;
using System.Security.Claims;
using System.Text.Encodings.Web;
using System.Text.Json;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.AspNetCore.Authentication;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;

namespace AspireRedis.Pages.Tests.Support;

[RedisName("mail-requested")]
internal sealed record MailRequested(string OrderId, string Subject, string Password = "", Card? Card = null);

[RedisName("card")]
internal sealed record Card(string Holder, string Number);

[RedisName("purchase")]
internal sealed record Purchase(string Status, Card Card, string Password = "");

[RedisName("wallet")]
internal sealed record Wallet(int Balance);

[RedisName("card-charged")]
internal sealed record CardCharged(int Amount, Card Card);

[RedisName("order-placed")]
internal sealed record OrderPlaced(string OrderId, decimal Total);

/// <summary>A small service with the page. The token <c>ann</c> belongs to an operator, and <c>vic</c> to a viewer.</summary>
internal sealed class PageHost : IAsyncDisposable
{
    public const string Mails = "mails";
    public const string Orders = "events:order-placed";

    private readonly WebApplication _app;
    private readonly OwnServers? _servers;

    private PageHost(WebApplication app, OwnServers? servers) => (_app, _servers) = (app, servers);

    public Uri Url => new(_app.Urls.Single());

    public string ConnectionString => _app.Configuration["ConnectionStrings:redis"]!;

    public Mailer Mailer => Get<Mailer>();

    public IRedisStore Store => Get<IRedisStore>();

    public IEventPublisher Publisher => Get<IEventPublisher>();

    public IEnumerable<string> Audit => Get<LogLines>().Of("AspireRedis.Audit");

    public IEnumerable<string> Actions => Audit.Where(line => line.Contains(" requested ", StringComparison.Ordinal));

    /// <summary>Starts the service, with a Redis server of its own unless there is a connection string.</summary>
    public static async Task<PageHost> StartAsync(
        string? connectionString = null, string mails = Mails, string environment = "Production", Action<WebApplication>? map = null,
        Action<IServiceCollection>? configure = null)
    {
        var host = await StartAsync(connectionString, environment, map, (redis, services) =>
        {
            DeclareWork(redis, mails);
            configure?.Invoke(services);
        });
        try
        {
            await Eventually.TrueAsync(async () => await CountGroupsAsync() == 3, "the groups exist");
            return host;
        }
        catch
        {
            await host.DisposeAsync();
            throw;
        }

        async Task<int> CountGroupsAsync()
            => (await host.Get<IConsumerGroups>().ListAsync()).Count(status => status.Group is "mailers" or "payments" or "sales");
    }

    /// <summary>Starts a service that has only the page. Under the name of the others, it would remember their streams.</summary>
    public static Task<PageHost> StartWithoutWorkAsync(string connectionString)
        => StartAsync(connectionString, "Production", map: null, declare: (_, _) => { }, service: "Operations");

    private static async Task<PageHost> StartAsync(
        string? connectionString,
        string environment,
        Action<WebApplication>? map,
        Action<RedisCoordinationBuilder, IServiceCollection> declare,
        string service = "Orders.Api")
    {
        var servers = connectionString is null ? await OwnServers.StartAsync() : null;
        var builder = TestHost.CreateWebBuilder(connectionString ?? servers!.ConnectionString, environment);
        // The output folder has the appsettings.json of the AppHost, whose host filter would reject these requests first.
        builder.Configuration["AllowedHosts"] = "*";
        builder.Configuration["Redis:ApplicationName"] = service;
        builder.Configuration["Operations:TraceUrl"] = "https://traces.example/detail/";
        var audit = new LogLines();
        builder.Logging.AddProvider(audit).AddFilter((category, _) => category == "AspireRedis.Audit");
        builder.Services.AddSingleton(audit).AddSingleton<Mailer>();
        builder.Services.AddAuthentication("name").AddScheme<AuthenticationSchemeOptions, NameAsToken>("name", null);
        builder.Services.AddAuthorizationBuilder().AddPolicy("operators", policy => policy.RequireUserName("ann"))
            .AddPolicy("viewers", policy => policy.RequireClaim(ClaimTypes.Name, "ann", "vic"));
        declare(builder.AddRedisCoordination(), builder.Services);
        var host = new PageHost(builder.Build(), servers);
        host.Get<IHostEnvironment>().ApplicationName = "Orders.Api";
        try
        {
            (map ?? (app => app.MapOperatorPage(configure: Protect)))(host._app);
            await host._app.StartAsync();
            return host;
        }
        catch
        {
            await host.DisposeAsync();
            throw;
        }
    }

    /// <summary>Starts the service with the order id of each email as its fairness key.</summary>
    public static Task<PageHost> StartWithTenantsAsync(string? connectionString = null) => StartAsync(
        connectionString,
        configure: services => services.AddRedisCoordinationCore().NamedAfterHost()
            .ConfigureEvent<MailRequested>(mail => mail.FairnessKey = message => message.OrderId));

    /// <summary>Publishes emails of a tenant that cannot start them, and waits until the group has sorted them.</summary>
    public async Task QueueAsync(string tenant, int count)
    {
        var before = await CountAsync();
        await Task.WhenAll(Enumerable.Range(before, count).Select(n => Publisher.PublishAsync(new MailRequested(tenant, $"{tenant}-{n}"))));
        await Eventually.TrueAsync(async () => await CountAsync() == before + count, "the emails are sorted");

        async Task<int> CountAsync() => (await QueryAsync($"keys?stream={Mails}&group=mailers&key={tenant}")).GetProperty("count").GetInt32();
    }

    public static void Protect(OperatorPageOptions page)
    {
        (page.ViewPolicy, page.ActionPolicy, page.AsksForToken) = ("viewers", "operators", true);
        page.Records.UnionWith(["purchase", "wallet"]);
        page.HiddenFields.UnionWith(["password", "number"]);
    }

    /// <summary>Starts another service on the same Redis, and waits until it has reported.</summary>
    public async Task<IHost> StartServiceAsync(string name, Action<RedisCoordinationBuilder> declare)
    {
        var builder = TestHost.CreateBuilder(ConnectionString, name);
        declare(builder.AddRedisCoordination().NamedAfterHost());
        var service = await TestHost.BuildAndStartAsync(builder);
        await ReportAfterSearchAsync(service.Services);
        return service;
    }

    /// <summary>Waits until a service has looked for the work of earlier releases, and then stores its report.</summary>
    public static async Task ReportAfterSearchAsync(IServiceProvider services)
    {
        await services.GetRequiredService<DeploymentRoot>().GroupWatcher.FirstCheck.WaitAsync(Eventually.DefaultBound);
        await services.GetRequiredService<InstanceReporter>().ReportAsync(default);
    }

    public T Get<T>()
        where T : notnull => _app.Services.GetRequiredService<T>();

    public HttpClient ClientOf(string? user) => new(new SocketsHttpHandler { AllowAutoRedirect = false })
    {
        BaseAddress = new Uri(Url, "/operations/api/"),
        DefaultRequestHeaders = { Authorization = user is null ? null : new("Bearer", user) },
    };

    public async Task<JsonElement> QueryAsync(string query, string user = "vic")
    {
        using var http = ClientOf(user);
        return await http.GetFromJsonAsync<JsonElement>(query);
    }

    public async Task<JsonElement> ActAsync(string action, object body, HttpStatusCode expected = HttpStatusCode.OK)
    {
        using var http = ClientOf("ann");
        using var response = await http.PostAsJsonAsync(action, body);
        Xunit.Assert.True(response.StatusCode == expected, await response.Content.ReadAsStringAsync());
        return await response.Content.ReadFromJsonAsync<JsonElement>();
    }

    /// <summary>Returns the items of all pages, as an operator sees them.</summary>
    public async Task<List<JsonElement>> ListAsync(string query)
    {
        List<JsonElement> items = [];
        for (var cursor = ""; cursor is not null;)
        {
            var page = await QueryAsync(query + cursor, "ann");
            items.AddRange(page.GetProperty("items").EnumerateArray());
            cursor = page.Text("next") is { } next ? $"&cursor={Uri.EscapeDataString(next)}" : null;
        }
        return items;
    }

    public Task<List<JsonElement>> EventsAsync(string state, string search = "", string stream = Mails)
        => ListAsync($"events?state={state}&group=mailers&stream={Uri.EscapeDataString(stream)}&search={Uri.EscapeDataString(search)}");

    /// <summary>Publishes emails, and waits until they are dead letters. Later emails are sent.</summary>
    public async Task KillAsync(params MailRequested[] mails)
    {
        var before = await CountAsync();
        Mailer.Failure = mail => new PermanentFailureException($"The mail server has rejected '{mail.Subject}' {mail.Password}".TrimEnd());
        await Task.WhenAll(mails.Select(mail => Publisher.PublishAsync(mail)));
        await Eventually.TrueAsync(async () => await CountAsync() == before + mails.Length, "the emails are dead letters");
        Mailer.Failure = null;

        async Task<long> CountAsync() => (await Get<IConsumerGroups>().ListAsync()).Single(group => group.Group == "mailers").DeadLetters;
    }

    /// <summary>Publishes an email, and waits until it has failed. Its retry is an hour away.</summary>
    public async Task FailOnceAsync(MailRequested mail)
    {
        Mailer.Failure = _ => new IOException("Connection refused (smtp.example.org:587)");
        await Publisher.PublishAsync(mail);
        await Eventually.TrueAsync(async () => (await EventsAsync("pending", mail.OrderId)).Single().Text("error") is not null, "it fails");
        Mailer.Failure = null;
    }

    public async ValueTask DisposeAsync()
    {
        await _app.StopAsync();
        await _app.DisposeAsync();
        await (_servers?.DisposeAsync() ?? default);
    }

    private static void DeclareWork(RedisCoordinationBuilder coordination, string mails)
    {
        coordination.Partition("orders", 4).Event<MailRequested>(mail => mail.OrderId, options => options.Stream = mails)
            .Record<Purchase>();
        coordination.Record<Wallet>(record => record
            .StartsWith<CardCharged>(charged => new Wallet(charged.Amount))
            .Fold<CardCharged>((wallet, charged) => new Wallet(wallet.Balance + charged.Amount)));
        coordination
            .AddHandler<MailRequested, MailHandler>("mailers", group => group.RetryDelay = group.MaxRetryDelay = TimeSpan.FromHours(1))
            .AddHandler<OrderPlaced, Idle>("payments").AddHandler<OrderPlaced, Idle>("sales")
            .AddRecurringJob<Report>("reports/leap-day", "0 0 29 2 *");
    }

    private sealed class MailHandler(Mailer mailer) : IEventHandler<MailRequested>
    {
        // A test looks for this method in a stack trace.
        [MethodImpl(MethodImplOptions.NoInlining)]
        public Task HandleAsync(MailRequested message, EventContext context, CancellationToken cancellationToken)
        {
            mailer.Sent.Enqueue(mailer.Failure is { } failure ? throw failure(message) : (message, context.EventId));
            return Task.CompletedTask;
        }
    }

    private sealed class Idle : IEventHandler<OrderPlaced>
    {
        public Task HandleAsync(OrderPlaced message, EventContext context, CancellationToken cancellationToken) => Task.CompletedTask;
    }

    private sealed class Report : IRecurringJob
    {
        public Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken) => context.Argument is null
            ? throw new InvalidOperationException("The disk is full.") : Task.Delay(Timeout.Infinite, cancellationToken);
    }

    private sealed class NameAsToken(IOptionsMonitor<AuthenticationSchemeOptions> options, ILoggerFactory loggers, UrlEncoder encoder)
        : AuthenticationHandler<AuthenticationSchemeOptions>(options, loggers, encoder)
    {
        protected override Task<AuthenticateResult> HandleAuthenticateAsync() => Task.FromResult(
            $"{Request.Headers.Authorization}".Split(' ') is ["Bearer", ("ann" or "vic" or "eve") and var name]
                ? AuthenticateResult.Success(new(new(new ClaimsIdentity([new(ClaimTypes.Name, name)], Scheme.Name)), Scheme.Name))
                : AuthenticateResult.NoResult());

        protected override Task HandleChallengeAsync(AuthenticationProperties properties)
        {
            Response.Headers.WWWAuthenticate = "Bearer";
            return base.HandleChallengeAsync(properties);
        }
    }
}

internal sealed class Mailer
{
    public Func<MailRequested, Exception>? Failure { get; set; }

    public ConcurrentQueue<(MailRequested Mail, string EventId)> Sent { get; } = [];
}

internal static class PageJson
{
    public static string? Text(this JsonElement item, string name) => item.GetProperty(name).GetString();

    public static string? Field(this JsonElement item, string name)
        => item.GetProperty("fields").EnumerateArray().Single(field => field.Text("name") == name).Text("value");
}
