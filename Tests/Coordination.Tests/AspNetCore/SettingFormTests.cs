using System.Text;
using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using AspireRedis.Testing;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;

namespace AspireRedis.Coordination.Tests.AspNetCore;

/// <summary>Tests settings as people type them. Each form gives the meant value, or stops the start with the cause.</summary>
[Trait("Speed", "Fast")]
public sealed class SettingFormTests
{
    private const string Group = "order-mails";
    private const string DurationForm = "[d.]hh:mm:ss[.fffffff]";

    public static TheoryData<string> WrongDurations =>
        ["60", "60000", "1:00", "01:00", "0:1:0", "00:00:60", "24:00:00", "48:00:00", "1.24:00:00", "1:00:00:00", "60s", "1m", "7d",
            "1 minute", "PT1M", "-00:01:00", "00:01:00,5", "99999999.00:00:00"];

    [Theory]
    [InlineData("00:01:00", 60)]
    [InlineData(" 00:01:00\r", 60)]
    [InlineData("0.00:01:00", 60)]
    [InlineData("00:01:00.000", 60)]
    [InlineData("00:00:00.25", 0.25)]
    [InlineData("23:59:59", 86_399)]
    [InlineData("1.00:00:00.5", 86_400.5)]
    public async Task Duration_means_what_was_typed(string text, double seconds)
    {
        var options = await ReadGroupAsync("{}", ("Consumer:HandlerTimeout", text));

        Assert.Equal(TimeSpan.FromSeconds(seconds), options.HandlerTimeout);
    }

    [Theory]
    [MemberData(nameof(WrongDurations))]
    public Task Duration_in_another_form_stops_the_start(string text)
        => AssertRefusedAsync("Consumer:HandlerTimeout", text, DurationForm);

    [Theory]
    [InlineData("Consumer:MaxRetryDelay")]
    [InlineData("Consumer:DeduplicationPeriod")]
    [InlineData("Consumer:MinIdle")]
    [InlineData("Consumer:RetryDelay")]
    [InlineData("Consumer:BatchDelay")]
    [InlineData("Consumer:order-mails:DrainTimeout")]
    [InlineData("Consumer:order_mails:DrainTimeout")]
    [InlineData("Consumer:Health:MaxPendingAge")]
    [InlineData("Redis:StreamRetentionPeriod")]
    [InlineData("Redis:redis:StreamRetentionPeriod")]
    [InlineData("Redis:DurableWriter:ReplicaLossTimeout")]
    [InlineData("Redis:redis:DurableWriter:AcknowledgeTimeout")]
    public Task Number_as_a_duration_stops_the_start_in_every_section(string key) => AssertRefusedAsync(key, "30", DurationForm);

    [Theory]
    [InlineData("Consumer:MaxConcurrency", "3.0", "a whole number")]
    [InlineData("Consumer:MaxConcurrency", "\"3\"", "a whole number")]
    [InlineData("Consumer:MaxConcurrency", "three", "a whole number")]
    [InlineData("Consumer:MaxConcurrency", "1,000", "a whole number")]
    [InlineData("Consumer:MaxGroupRate", "0,5", "a number such as 2.5")]
    [InlineData("Consumer:MaxGroupRate", "5/s", "a number such as 2.5")]
    [InlineData("Redis:Durability", "0", "one of Memory, Replica")]
    [InlineData("Redis:Durability", "InMemory", "one of Memory, Replica")]
    [InlineData("Redis:Durability", "'Memory'", "one of Memory, Replica")]
    [InlineData("Redis:Durability", "Memory,Replica", "one of Memory, Replica")]
    [InlineData("Redis:Health:RequireAppendOnlyFile", "0", "true or false")]
    [InlineData("Redis:Health:RequireAppendOnlyFile", "no", "true or false")]
    [InlineData("Redis:Health:RequireAppendOnlyFile", "off", "true or false")]
    [InlineData("Consumer:Health:MaxDeadLetters", "none", "a whole number")]
    [InlineData("Consumer:Health:MaxDeadLetters", "-1", "must not be negative")]
    public Task Value_in_a_wrong_form_stops_the_start(string key, string text, string form) => AssertRefusedAsync(key, text, form);

    [Theory]
    [InlineData("Consumer:MaxConcurrency", " 3 ")]
    [InlineData("Consumer:MaxConcurrency", "3\r")]
    [InlineData("Consumer:MaxConcurrency", "+3")]
    [InlineData("Consumer:MaxConcurrency", "03")]
    [InlineData("CONSUMER:MAXCONCURRENCY", "3")]
    [InlineData("CONSUMER:ORDER-MAILS:MAXCONCURRENCY", "3")]
    [InlineData("CONSUMER:ORDER_MAILS:MAXCONCURRENCY", "3")]
    [InlineData("Consumer:order-mails:MaxConcurrency ", "3")]
    public async Task Case_and_surrounding_white_space_do_not_matter(string key, string text)
        => Assert.Equal(3, (await ReadGroupAsync("{}", (key, text))).MaxConcurrency);

    [Fact]
    public async Task Names_switches_and_fractions_mean_what_was_typed()
    {
        using var host = await StartAsync(
            "\uFEFF{ // limits\r\n \"consumer\": { \"Order-Mails\": { \"maxGroupRate\": \".5\", } }, }",
            [("Redis:Durability", " MEMORY "), ("Redis:Health:RequireAppendOnlyFile", "FALSE ")]);

        Assert.Equal(0.5, Get<ConsumerGroupOptions>(host, Group).MaxGroupRate);
        Assert.Equal(Durability.Memory, Get<RedisCoordinationOptions>(host, "redis").Durability);
        Assert.False(Get<ServerHealthOptions>(host, "").RequireAppendOnlyFile);
    }

    [Fact]
    public async Task Empty_text_leaves_the_default_or_the_value_in_the_file()
    {
        string[] keys = ["HandlerTimeout", "MaxConcurrency", "MaxGroupConcurrency", "MinIdle", "Health:MaxDeadLetters"];
        using var host = await StartAsync(
            """{ "Consumer": { "MaxGroupConcurrency": 4, "MinIdle": "00:00:20" } }""",
            [.. keys.Select(key => ($"Consumer:{key}", ""))]);

        var options = Get<ConsumerGroupOptions>(host, Group);
        Assert.Equal((TimeSpan.FromMinutes(5), 8), (options.HandlerTimeout, options.MaxConcurrency));
        Assert.Equal((4, TimeSpan.FromSeconds(20)), (options.MaxGroupConcurrency, options.MinIdle));
        Assert.Equal(0, Get<ConsumerHealthOptions>(host, "").MaxDeadLetters);
    }

    [Fact]
    public async Task Null_removes_only_a_limit_that_is_optional()
    {
        var options = await ReadGroupAsync("""{ "Consumer": { "HandlerTimeout": null, "DrainTimeout": null } }""");

        Assert.Null(options.HandlerTimeout);
        Assert.Equal(TimeSpan.FromSeconds(10), options.DrainTimeout);
    }

    [Fact]
    public async Task Object_in_place_of_a_value_stops_the_start()
    {
        var error = await Assert.ThrowsAsync<InvalidOperationException>(
            () => ReadGroupAsync("""{ "Consumer": { "HandlerTimeout": { "Seconds": 30 } } }"""));

        Assert.Contains("'Consumer:HandlerTimeout' must be a single value", error.Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("other", 1)]
    [InlineData("Order_Mails", 3)]
    public async Task Section_with_underscores_applies_last_unless_a_group_has_its_name(string otherGroup, int concurrency)
    {
        using var host = await StartAsync(
            """{ "Consumer": { "order-mails": { "MaxConcurrency": 3, "BatchSize": 5 } } }""",
            [("Consumer:order_mails:MaxConcurrency", "1")],
            otherGroup);

        var options = Get<ConsumerGroupOptions>(host, Group);
        Assert.Equal((concurrency, 5), (options.MaxConcurrency, options.BatchSize));
    }

    [Fact]
    public Task Unknown_key_in_the_section_with_underscores_stops_the_start()
        => AssertRefusedAsync("Consumer:order_mails:Concurrency", "3", "is unknown");

    [Fact]
    public void Application_binds_nested_options_and_a_password_keeps_its_white_space()
    {
        var builder = TestHost.CreateBuilder();
        builder.Configuration["Relay:Price"] = "2.5";
        builder.Configuration["Relay:Login:User"] = "ann\r";
        builder.Configuration["Relay:Login:Password"] = " open sesame ";
        builder.Services.AddOptions<RelayOptions>().BindSettings("Relay");
        using var host = builder.Build();

        var options = Get<RelayOptions>(host, "");

        Assert.Equal((2.5m, "ann", " open sesame "), (options.Price, options.Login.User, options.Login.Password));
    }

    private static async Task AssertRefusedAsync(string key, string text, string cause)
    {
        var error = await Assert.ThrowsAnyAsync<Exception>(() => StartAsync("{}", [(key, text)]));

        Assert.Contains(key, error.Message, StringComparison.Ordinal);
        Assert.Contains(cause, error.Message, StringComparison.Ordinal);
    }

    private static async Task<ConsumerGroupOptions> ReadGroupAsync(string file, params (string Key, string Text)[] variables)
    {
        using var host = await StartAsync(file, variables);
        return Get<ConsumerGroupOptions>(host, Group);
    }

    private static T Get<T>(IHost host, string name) => host.Services.GetRequiredService<IOptionsMonitor<T>>().Get(name);

    /// <summary>Starts and stops a host whose environment variables override its <c>appsettings.json</c>.</summary>
    private static async Task<IHost> StartAsync(string file, (string Key, string Text)[] variables, string otherGroup = "other")
    {
        var builder = TestHost.CreateBuilder();
        builder.Configuration.AddJsonStream(new MemoryStream(Encoding.UTF8.GetBytes(file)));
        builder.Configuration.AddInMemoryCollection(variables.ToDictionary(pair => pair.Key, string? (pair) => pair.Text));
        builder.AddRedisCoordination().NamedAfterHost().AddHandler<Numbered, Mailer>(Group).AddHandler<Numbered, Mailer>(otherGroup);
        builder.Services.UseInMemoryRedis();
        var host = builder.Build();
        try
        {
            await host.StartAsync();
            await host.StopAsync();
            return host;
        }
        catch
        {
            await ((IAsyncDisposable)host).DisposeAsync();
            throw;
        }
    }

    private sealed class Mailer : IEventHandler<Numbered>
    {
        public Task HandleAsync(Numbered message, EventContext context, CancellationToken cancellationToken) => Task.CompletedTask;
    }

    private sealed class RelayOptions
    {
        public decimal Price { get; set; }

        public LoginOptions Login { get; } = new();
    }

    private sealed class LoginOptions
    {
        public string User { get; set; } = "";

        public string Password { get; set; } = "";
    }
}
