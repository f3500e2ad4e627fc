using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using AspireRedis.Puppet.Holding;
using AspireRedis.Topology;
using Microsoft.Extensions.Logging.Abstractions;

namespace AspireRedis.Coordination.Tests.Connection.Nodes;

/// <summary>Tests each kind of connection over TLS once. With <c>REDIS_TLS=1</c>, all tests use TLS.</summary>
public sealed class TlsTests
{
    private static readonly RedisScript s_count = RedisScript.Load<TestClient>("count");
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(60);

    [Fact]
    public async Task Cluster_discovery_and_key_migration_work_over_TLS()
    {
        await using var cluster = await LocalCluster.StartAsync(
            RedisClusterTopology.Create(new() { Tls = TestRunTls.Certificates }));
        await using var client = await TestClient.ConnectAsync(cluster.Topology.ConnectionString);
        await using var writer = client.CreateWriter();
        foreach (var tag in Tags.OfAll(cluster))
        {
            await using var lease = await client.Leases.AcquireAsync($"tls:{tag}");
            Assert.Equal(1, (int)await writer.EvaluateAsync(s_count, [$"count:{tag}"], [], Durability.Replica, default));
        }

        var moved = Tags.OfAll(cluster)[0];
        await cluster.MoveSlotAsync(KeySlot.Of(moved), cluster.Topology.Primaries[0], cluster.Topology.Primaries[1]);
        Assert.Equal(2, (int)await writer.EvaluateAsync(s_count, [$"count:{moved}"], [], Durability.Replica, default));
    }

    [Fact]
    public async Task Cluster_node_that_announces_a_host_name_needs_a_certificate_only_for_that_name()
    {
        using var directory = new TemporaryDirectory();
        var tls = TestRunTls.Authority.Write(directory.Path, ["127.0.0.1"]);
        await using var cluster = await LocalCluster.StartAsync(
            RedisClusterTopology.Create(new()
            {
                Tls = tls, ReplicasPerPrimary = 0, ServerSettings = ["cluster-announce-hostname localhost"],
            }));
        // Replaces the certificate after the cluster was formed, because the tools that form the cluster connect by IP address.
        TestRunTls.Authority.Write(directory.Path, ["localhost"]);
        foreach (var node in cluster.Topology.Nodes)
        {
            await cluster[node].ExecuteAsync(default, "CONFIG", "SET", "tls-cert-file", tls.CertificateFile, "tls-key-file", tls.KeyFile);
        }

        await using var client = await TestClient.ConnectAsync(
            $"localhost:{cluster.Topology.Nodes[0].Port},topology=cluster,sslCaFile={tls.CaFile}");

        foreach (var tag in Tags.OfAll(cluster))
        {
            await using var lease = await client.Leases.AcquireAsync($"tls:{tag}");
        }
    }

    [Fact]
    public async Task Client_presents_its_certificate_to_servers_and_Sentinels_that_require_one()
    {
        await using var own = await OwnServers.StartAsync(new()
        {
            Replicas = 1, Sentinels = 1, Tls = TestRunTls.Certificates with { RequiresClientCertificate = true },
        });
        await using var client = await RedisDeployment.ConnectAsync(own.ConnectionString);
        await client.RunAsync("key", d => d.PingAsync(), repeatable: true);

        await using var nobody = await RedisDeployment.ConnectAsync(
            $"{own.Redis.Topology.Primary.Address},sslCaFile={TestRunTls.Certificates.CaFile}");
        var refusal = await Assert.ThrowsAsync<RedisUnavailableException>(() => nobody.RunAsync("key", d => d.PingAsync(), repeatable: true));
        Assert.Contains("sslCertificateFile", refusal.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Client_certificate_file_may_contain_its_chain()
    {
        using var directory = new TemporaryDirectory();
        using var root = Issue("root", issuer: null, isAuthority: true);
        using var intermediate = Issue("intermediate", root, isAuthority: true);
        using var certificate = Issue("client", intermediate, isAuthority: false);
        var authorities = Path.Combine(directory.Path, "authorities.pem");
        var chain = Path.Combine(directory.Path, "client.pem");
        var key = certificate.GetECDsaPrivateKey()!.ExportPkcs8PrivateKeyPem();
        var serverAuthority = await File.ReadAllTextAsync(TestRunTls.Certificates.CaFile);
        await File.WriteAllLinesAsync(authorities, [serverAuthority, root.ExportCertificatePem()]);
        await File.WriteAllLinesAsync(chain, [certificate.ExportCertificatePem(), intermediate.ExportCertificatePem(), key]);
        await using var own = await OwnServers.StartAsync(new()
        {
            Replicas = 0, Sentinels = 0, Tls = TestRunTls.Certificates with { RequiresClientCertificate = true, CaFile = authorities },
        });

        await using var client = await RedisDeployment.ConnectAsync(
            $"{own.Redis.Topology.Primary.Address},sslCaFile={authorities},sslCertificateFile={chain}");

        Assert.Equal(1, (int)await client.EvaluateAsync(s_count, ["count"], []));

        static X509Certificate2 Issue(string name, X509Certificate2? issuer, bool isAuthority)
        {
            using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
            var request = new CertificateRequest($"CN={name}", key, HashAlgorithmName.SHA256);
            request.CertificateExtensions.Add(new X509BasicConstraintsExtension(isAuthority, false, 0, true));
            if (issuer is null)
            {
                return request.CreateSelfSigned(DateTimeOffset.UtcNow.AddHours(-1), DateTimeOffset.UtcNow.AddHours(1));
            }

            using var issued = request.Create(issuer, issuer.NotBefore, issuer.NotAfter, RandomNumberGenerator.GetBytes(16));
            return issued.CopyWithPrivateKey(key);
        }
    }

    /// <summary>
    /// Uses a slow link to simulate a busy machine. A client that abandons each connection attempt after one second would never connect.
    /// </summary>
    [Fact]
    public async Task TLS_handshake_may_take_longer_than_the_reconnect_interval()
    {
        await using var own = await OwnServers.StartAsync(new() { Replicas = 0, Sentinels = 0, Tls = TestRunTls.Certificates });
        await using var line = new RegionLink { Latency = TimeSpan.FromMilliseconds(700) };
        await using var client = await RedisDeployment.ConnectAsync(
            $"{line.Add(own.Redis.Topology.Primary.Address)},sslCaFile={TestRunTls.Certificates.CaFile}");

        await Eventually.HoldsAsync(() => client.RunAsync("key", d => d.PingAsync(), repeatable: true), "the client is connected");
    }

    [Fact]
    public async Task Redlock_works_over_TLS()
    {
        await using var own = await OwnServers.StartAsync(RedlockNodes.Of(3) with { Tls = TestRunTls.Certificates });
        var options = new RedlockOptions { MinUptime = TimeSpan.Zero };
        options.AddNodes(string.Join(';', own.Redis.Topology.LockNodeConnectionStrings));
        await using var leases = new RedlockProvider(options, TimeProvider.System, NullLogger<RedlockProvider>.Instance);

        await using var lease = await leases.AcquireAsync("tls:lease");

        Assert.Null(await leases.TryAcquireAsync("tls:lease"));
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Leases_streams_and_durable_writes_survive_switchover_and_failover_over_TLS()
    {
        await using var own = await OwnServers.StartAsync(new()
        {
            Tls = TestRunTls.Certificates,
            // Sentinels wait for twice this time between failovers.
            FailoverTimeout = TimeSpan.FromSeconds(2),
        });
        await using var client = await TestClient.ConnectAsync(own.ConnectionString);
        await using var writer = client.CreateWriter(new() { AcknowledgeTimeout = TimeSpan.FromSeconds(2) });
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{tls}"), new() { Group = "g" });
        await UseAsync(1);

        var result = await new PlannedSwitchover(
            RedisConnectionString.Parse(own.ConnectionString), NullLogger<PlannedSwitchover>.Instance).RunAsync();
        await UseAsync(2);

        var primary = await own.Redis.CurrentPrimaryAsync();
        Assert.Equal(primary.Address.ToString(), StackExchange.Redis.EndPointCollection.ToString(result.To));
        own.Redis[primary].Kill();
        await own.Redis.WaitForPrimaryOtherThanAsync(primary);
        await UseAsync(3);

        async Task UseAsync(int turn)
        {
            await Eventually.HoldsAsync(async () =>
            {
                await using var lease = await client.Leases.AcquireAsync("tls:lease");
                await writer.EvaluateAsync(s_count, [$"tls:count:{turn}"], [], Durability.Replica, default);
            }, $"turn {turn} is written", s_bound);
            await client.AppendNumbersAsync("{tls}", turn * 10, 10);
            await Eventually.TrueAsync(() => group.Received.Numbers().Distinct().Count() == turn * 10, $"turn {turn} is consumed", s_bound);
        }
    }
}
