using AspireRedis.Harness;
using AspireRedis.WebDefaults;
using Microsoft.Extensions.Options;

namespace AspireRedis.Shop.Tests.Access;

[Trait("Speed", "Fast")]
public sealed class PseudonymTests
{
    [Fact]
    public void Only_instances_with_the_same_secret_can_compute_a_pseudonym()
    {
        var pseudonym = Compute("secret", "10.0.0.1");

        Assert.Equal(pseudonym, Compute("secret", "10.0.0.1"));
        Assert.NotEqual(pseudonym, Compute("secret", "10.0.0.2"));
        Assert.NotEqual(pseudonym, Compute("other secret", "10.0.0.1"));

        static string Compute(string secret, string text)
            => new Pseudonyms(Options.Create(new PseudonymOptions { Secret = secret })).Of(text);
    }

    [Theory]
    [InlineData(ShopServices.OrdersApi, null, "Pseudonyms:Secret is missing")]
    [InlineData(ShopServices.NotificationsWorker, null, "Pseudonyms:Secret is missing")]
    [InlineData(ShopServices.OrdersApi, "too short", "minimum length of '32'")]
    public async Task Service_in_production_refuses_to_start_without_a_long_secret(string project, string? secret, string message)
    {
        await using var shop = new LocalShop("127.0.0.1:1");
        ShopServices.RunAsDeployed(shop.Settings);
        shop.Settings["Pseudonyms__Secret"] = secret;
        var service = shop.Services.Single(instance => instance.Project == project);

        await service.LaunchAsync();

        await Eventually.TrueAsync(() => service.Running.HasExited, "the service exits");
        Assert.NotEqual(0, service.Running.ExitCode);
        Assert.Contains(message, service.Running.Output, StringComparison.Ordinal);
    }
}
