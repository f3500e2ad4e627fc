using System.Text;
using System.Text.Json;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;

namespace AspireRedis.Coordination.Tests.AspNetCore;

/// <summary>Compares <c>BindSettings</c> with <c>BindConfiguration</c>.</summary>
[Trait("Speed", "Fast")]
public sealed class SettingBindingTests
{
    [Fact]
    public void Everything_that_the_framework_binds_is_bound()
    {
        const string Json = """
            {
              "Url": "https://live.bank.example/", "Proxy": null, "Merchant": "11111111-2222-3333-4444-555555555555",
              "FeesFrom": "2027-03-01", "api-key": "AQID", "Access": "Read, Write", "Delays": ["00:00:01", "00:01:00"],
              "Tags": [], "Branches": { "north": { "Name": "Oslo", "Timeout": "00:00:05" } }, "Unknown": { "Key": 1 }
            }
            """;

        var strict = Read(Json, options => options.BindSettings("Bank"));
        var ofFramework = Read(Json, options => options.BindConfiguration("Bank"));

        Assert.Equal(JsonSerializer.Serialize(ofFramework), JsonSerializer.Serialize(strict));
        Assert.Equal((new Uri("https://live.bank.example/"), new DateOnly(2027, 3, 1)), (strict.Url, strict.FeesFrom));
        Assert.Equal(new Branch("Oslo", TimeSpan.FromSeconds(5)), strict.Branches["north"]);
    }

    [Theory]
    [InlineData("""{ "Delays": ["00:00:01", "60"] }""", "'Bank:Delays:1' is '60'")]
    [InlineData("""{ "Branches": { "north": { "Name": "Oslo", "Timeout": 5 } } }""", "'Bank:Branches:north:Timeout' is '5'")]
    [InlineData("""{ "Merchant": "1111" }""", "'Bank:Merchant' is '1111'")]
    [InlineData("""{ "Access": "Read, 8" }""", "'Bank:Access' is 'Read, 8'")]
    [InlineData("""{ "Tags": "a,b" }""", "'Bank:Tags' is a single value, but must be a list")]
    [InlineData("""{ "Url": { "Host": "bank.example" } }""", "'Bank:Url' must be a single value")]
    public void Value_in_a_wrong_form_is_refused_at_any_depth(string json, string cause)
    {
        var refusal = Assert.Throws<InvalidOperationException>(() => Read(json, options => options.BindSettings("Bank")));

        Assert.Contains(cause, refusal.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void Empty_text_leaves_the_default_address()
        => Assert.Equal(new BankOptions().Url, Read("""{ "Url": " " }""", options => options.BindSettings("Bank")).Url);

    [Fact]
    public void Monitor_gets_the_values_of_a_reload()
    {
        var configuration = new ConfigurationBuilder().AddInMemoryCollection().Build();
        using var provider = Build(configuration, options => options.BindSettings("Bank"));
        var monitor = provider.GetRequiredService<IOptionsMonitor<BankOptions>>();
        Assert.Equal("sandbox.bank.example", monitor.CurrentValue.Url.Host);

        configuration["Bank:Url"] = "https://live.bank.example/";
        configuration.Reload();

        Assert.Equal("live.bank.example", monitor.CurrentValue.Url.Host);
    }

    private static BankOptions Read(string section, Action<OptionsBuilder<BankOptions>> bind)
    {
        using var file = new MemoryStream(Encoding.UTF8.GetBytes($$"""{ "Bank": {{section}} }"""));
        using var provider = Build(new ConfigurationBuilder().AddJsonStream(file).Build(), bind);
        return provider.GetRequiredService<IOptions<BankOptions>>().Value;
    }

    private static ServiceProvider Build(IConfiguration configuration, Action<OptionsBuilder<BankOptions>> bind)
    {
        var services = new ServiceCollection().AddSingleton(configuration);
        bind(services.AddOptions<BankOptions>());
        return services.BuildServiceProvider();
    }

    private sealed record Branch(string Name, TimeSpan Timeout);

    private sealed class BankOptions
    {
        public Uri Url { get; set; } = new("https://sandbox.bank.example/");

        public Uri? Proxy { get; set; } = new("https://proxy.example/");

        public Guid Merchant { get; set; }

        public DateOnly FeesFrom { get; set; }

        [ConfigurationKeyName("api-key")]
        public byte[]? Key { get; set; }

        public FileAccess Access { get; set; }

        public List<TimeSpan> Delays { get; } = [];

        public string[]? Tags { get; set; }

        public Dictionary<string, Branch> Branches { get; } = [];
    }
}
