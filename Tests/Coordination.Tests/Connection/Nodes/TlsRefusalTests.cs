using AspireRedis.Harness;
using AspireRedis.Hosting;
using AspireRedis.LocalServers;
using AspireRedis.Topology;

namespace AspireRedis.Coordination.Tests.Connection.Nodes;

/// <summary>
/// Tests that the client rejects a server with an invalid certificate, and that the error message explains the cause and the solution.
/// </summary>
public sealed class TlsRefusalTests : IDisposable
{
    private static readonly RedisTopologyOptions s_alone = new() { Replicas = 0, Sentinels = 0, Persistence = RedisPersistence.None };

    private readonly TemporaryDirectory _directory = new();

    public void Dispose() => _directory.Dispose();

    // Runs all cases in parallel, because each one retries until it times out.
    [Fact]
    public Task Each_TLS_misconfiguration_gets_a_specific_error() => Task.WhenAll(
        ServerShowsAsync("is for another name or address",
            (authority, directory) => authority.Write(directory, ["10.9.9.9", "redis.example"])),
        ServerShowsAsync("has expired", (authority, directory)
            => authority.Write(directory, ["127.0.0.1"], notAfter: DateTimeOffset.UtcNow.AddMinutes(-1))),
        AuthorityIsUnknownAsync(),
        SentinelsAreUnknownAsync(),
        PlainServerAsync(),
        PlainClientAsync());

    [Theory]
    [InlineData("127.0.0.1:1,sslCaFile=/no/such/file", "/no/such/file")]
    [InlineData("127.0.0.1:1,sslKeyFile=/no/such/file", "sslCertificateFile")]
    public void Connection_string_with_unusable_certificate_files_is_rejected(string text, string said)
        => Assert.Contains(
            said, Assert.Throws<ArgumentException>(() => RedisConnectionString.Parse(text)).Message, StringComparison.Ordinal);

    [Fact]
    public void Connection_string_cannot_disable_TLS_and_also_specify_a_CA_file()
        => Assert.Throws<ArgumentException>(
            () => RedisConnectionString.Parse($"127.0.0.1:1,ssl=false,sslCaFile={TestRunTls.Certificates.CaFile}"));

    /// <summary>
    /// Replaces a running server's certificate files and makes the server reload them. Operators renew certificates in the same way, but
    /// here the new certificate is invalid.
    /// </summary>
    private async Task ServerShowsAsync(string expected, Func<CertificateAuthority, string, RedisTls> replace)
    {
        var directory = Path.Combine(_directory.Path, Guid.NewGuid().ToString("N"));
        var tls = TestRunTls.Authority.Write(directory, ["127.0.0.1"]);
        await using var own = await OwnServers.StartAsync(s_alone with { Tls = tls });
        await using (var before = await RedisDeployment.ConnectAsync(own.ConnectionString))
        {
            await PingAsync(before);
            replace(TestRunTls.Authority, directory);
            await own.Server.ExecuteAsync(default, "CONFIG", "SET", "tls-cert-file", tls.CertificateFile, "tls-key-file", tls.KeyFile);
            // Existing connections are not checked again.
            await PingAsync(before);
        }
        await RefusedAsync(own.ConnectionString, expected);
    }

    private async Task AuthorityIsUnknownAsync()
    {
        var tls = OfSomebodyElse("server");
        await using var own = await OwnServers.StartAsync(s_alone with { Tls = tls });
        var trusted = Path.Combine(_directory.Path, "trusted.crt");
        File.Copy(TestRunTls.Certificates.CaFile, trusted);
        await using var client = await RedisDeployment.ConnectAsync($"{own.Redis.Topology.Primary.Address},sslCaFile={trusted}");
        await RefusedAsync(client, "from an authority that is not trusted");

        // The client reads this file for each new connection.
        File.Copy(tls.CaFile, trusted, overwrite: true);
        await Eventually.HoldsAsync(() => PingAsync(client), "the client trusts the certificate now");
    }

    private async Task SentinelsAreUnknownAsync()
    {
        await using var own = await OwnServers.StartAsync(new() { Replicas = 0, Sentinels = 1, Tls = OfSomebodyElse("sentinel") });
        var sentinel = $"{own.Redis.Topology.Sentinels[0].Address},serviceName=shop";
        await Task.WhenAll(
            RefusedAsync($"{sentinel},sslCaFile={TestRunTls.Certificates.CaFile}", "from an authority that is not trusted"),
            RefusedAsync(sentinel, "needs ssl=true"));
    }

    private async Task PlainServerAsync()
    {
        var topology = RedisTopology.Create(s_alone);
        // Does not use LocalRedis, which enables TLS for all servers if REDIS_TLS=1 is set.
        await using var server = await RedisProcess.StartAsync(topology, topology.Primary, Path.Combine(_directory.Path, "plain"));
        await RefusedAsync($"{server.Node.Address},sslCaFile={TestRunTls.Certificates.CaFile}", "plain text");
    }

    private static async Task PlainClientAsync()
    {
        await using var own = await OwnServers.StartAsync(s_alone with { Tls = TestRunTls.Certificates });
        await RefusedAsync($"{own.Redis.Topology.Primary.Address}", "needs ssl=true");
    }

    private RedisTls OfSomebodyElse(string directory)
    {
        using var other = new CertificateAuthority("somebody else", TimeSpan.FromDays(1));
        return other.Write(Path.Combine(_directory.Path, directory), ["127.0.0.1"]);
    }

    private static async Task RefusedAsync(string connectionString, string expected)
    {
        await using var client = await RedisDeployment.ConnectAsync(connectionString);
        await RefusedAsync(client, expected);
    }

    private static async Task RefusedAsync(RedisDeployment client, string expected)
    {
        var refusal = await Assert.ThrowsAsync<RedisUnavailableException>(() => PingAsync(client));
        Assert.True(refusal.Message.Contains(expected, StringComparison.Ordinal), $"'{expected}' is missing from: {refusal}");
    }

    private static Task<TimeSpan> PingAsync(RedisDeployment client)
        => client.RunAsync("key", database => database.PingAsync(), repeatable: true);
}
