using System.Security.Cryptography.X509Certificates;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using AspireRedis.Topology;

namespace AspireRedis.Shop.Tests.Notifications;

/// <summary>Tests the worker with the relay of a company, whose own authority publishes no revocations.</summary>
public sealed class MailRelayTests(SingleServerShopFixture fixture) : IClassFixture<SingleServerShopFixture>, IDisposable
{
    private readonly ShopSystem _shop = fixture.Shop;
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory();

    public void Dispose() => _folder.Delete(recursive: true);

    [Fact]
    public async Task Relay_gets_the_email_only_if_its_authority_is_trusted()
    {
        Requires.Linux();
        using var authority = new CertificateAuthority("company", TimeSpan.FromDays(1));
        var files = authority.Write(_folder.FullName, ["127.0.0.1"]);
        using var certificate = X509Certificate2.CreateFromPemFile(files.CertificateFile, files.KeyFile);
        await using var smtp = new ScriptedSmtpServer("250 fine") { Certificate = certificate, ScanTime = TimeSpan.Zero };
        await _shop.WorkerInstance.StopAsync();
        await _shop.PlaceOrderAsync(OrderRequest.For(await _shop.NewProductAsync(stock: 1), email: "anna@Müller.example"));

        await using (var distrusting = await _shop.StartAnotherAsync(ShopSystem.NotificationsWorker, smtp.Settings))
        {
            await Eventually.TrueAsync(
                () => distrusting.Running.Output.Contains("unable to get local issuer certificate", StringComparison.Ordinal),
                "the log names the reason");
            Assert.Empty(smtp.Mails);
        }

        // Only a new process reads these variables. The shop's images have no ICU.
        await using var trusting = await _shop.StartProcessAsync(ShopSystem.NotificationsWorker,
            [.. smtp.Settings, new("SSL_CERT_FILE", files.CaFile), new("DOTNET_SYSTEM_GLOBALIZATION_INVARIANT", "1")]);

        await Eventually.TrueAsync(() => !smtp.Mails.IsEmpty, "the relay has the email", ShopSystem.LongBound);
        Assert.Equal(1, smtp.AttemptsTo("anna@xn--mller-kva.example"));
        Assert.Contains("To: anna@xn--mller-kva.example", Assert.Single(smtp.Mails), StringComparison.Ordinal);
    }
}
