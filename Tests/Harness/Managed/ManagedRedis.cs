using System.Diagnostics;
using System.Globalization;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using AspireRedis.LocalServers;
using AspireRedis.Topology;

namespace AspireRedis.Harness;

/// <summary>An imitation of a managed Redis service. <c>standin.py</c> describes the profiles and commands.</summary>
public sealed class ManagedRedis : IAsyncDisposable
{
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(90);

    private readonly TemporaryDirectory _directory = new();
    private readonly Process _process;

    private ManagedRedis(string profile)
    {
        var ports = Enumerable.Range(0, 12).Select(_ => PortAllocator.Next().ToString(CultureInfo.InvariantCulture)).ToList();
        var hasTls = profile.Split(':')[0] is "amr-oss-tls" or "heroku";
        ConnectionString = hasTls ? $"localhost:{ports[0]},sslCaFile={CreateCertificate()}" : $"127.0.0.1:{ports[0]}";
        var script = Path.Combine(Repository.Root, "Tests", "Harness", "Managed", "standin.py");
        _process = Process.Start(new ProcessStartInfo("python3", [script, profile, _directory.Path, .. ports])
        {
            RedirectStandardInput = true, RedirectStandardOutput = true,
        })!;
    }

    /// <summary>Gets the connection string as a vendor would show it. It says nothing about the topology.</summary>
    public string ConnectionString { get; }

    public static async Task<ManagedRedis> StartAsync(string profile)
    {
        Requires.RedisServer();
        var redis = new ManagedRedis(profile);
        try
        {
            await redis.UntilReadyAsync();
            return redis;
        }
        catch
        {
            await redis.DisposeAsync();
            throw;
        }
    }

    /// <summary>Sends a command, such as <c>failover dns</c>, and waits until it has been carried out.</summary>
    public async Task CommandAsync(string command)
    {
        await _process.StandardInput.WriteLineAsync(command);
        await UntilReadyAsync();
    }

    public async ValueTask DisposeAsync()
    {
        _process.Kill(entireProcessTree: true);
        await _process.WaitForExitAsync();
        _process.Dispose();
        _directory.Dispose();
    }

    private async Task UntilReadyAsync()
    {
        if (await _process.StandardOutput.ReadLineAsync().WaitAsync(s_bound) != "ready")
        {
            throw new InvalidOperationException("standin.py has ended. See its error output.");
        }
    }

    private string CreateCertificate()
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var (request, names) = (new CertificateRequest("CN=localhost", key, HashAlgorithmName.SHA256), new SubjectAlternativeNameBuilder());
        names.AddDnsName("localhost");
        request.CertificateExtensions.Add(names.Build());
        using var certificate = request.CreateSelfSigned(DateTimeOffset.UtcNow.AddDays(-1), DateTimeOffset.UtcNow.AddDays(1));
        File.WriteAllText(Path.Combine(_directory.Path, "server.key"), key.ExportPkcs8PrivateKeyPem());
        File.WriteAllText(Path.Combine(_directory.Path, "server.crt"), certificate.ExportCertificatePem());
        return Path.Combine(_directory.Path, "server.crt");
    }
}
