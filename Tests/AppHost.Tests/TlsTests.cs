using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using Aspire.Hosting.Testing;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;

namespace AspireRedis.AppHost.Tests;

/// <summary>Tests deployments with TLS. The certificates are created when the application starts.</summary>
public sealed class TlsTests
{
    [Fact]
    public void WithTls_throws_when_a_certificate_file_does_not_exist()
    {
        var redis = OwnModel.Create(RedisMode.ForModel).AddRedisSentinel("redis");
        Assert.Throws<FileNotFoundException>(() => redis.WithTls("/no/such.crt", "/no/such.key", "/no/such-ca.crt"));
        Assert.False(redis.Resource.TlsEnabled);
    }

    [Fact]
    [Trait("Speed", "Long")]
    public Task Certificates_of_local_Redis_processes_are_deleted_when_the_application_stops()
        => AssertSecureAsync(RedisMode.Executable);

    internal static async Task AssertSecureAsync(string mode)
    {
        using var bound = new CancellationTokenSource(TimeSpan.FromMinutes(3));
        var builder = OwnModel.Create(mode);
        var redis = builder.AddRedisSentinel("redis").WithReplicas(1).WithTls().Resource;
        Assert.All(redis.Nodes, node => Assert.Equal("rediss", node.PrimaryEndpoint.Scheme));
        await using (var app = builder.Build())
        {
            await app.StartAsync(bound.Token);
            await app.ResourceNotifications.WaitForResourceHealthyAsync("redis", WaitBehavior.WaitOnResourceUnavailable, bound.Token);

            // Services receive the same connection string.
            var options = RedisConnectionString.Parse((await app.GetConnectionStringAsync("redis", bound.Token))!);
            if (mode == "container")
            {
                EndpointMap.Parse(redis.EndpointMap!).ApplyTo(options);
            }
            await using var deployment = await RedisDeployment.ConnectAsync(options);
            Assert.True(await deployment.RunAsync("key", d => d.StringSetAsync("key", "value"), repeatable: true, bound.Token));

            if (!OperatingSystem.IsWindows())
            {
                Assert.Equal(UnixFileMode.UserRead | UnixFileMode.UserWrite, File.GetUnixFileMode(redis.Tls!.KeyFile));
            }
            var result = await app.ResourceCommands.ExecuteCommandAsync("redis", "switchover", bound.Token);
            Assert.True(result.Success, result.Message);
            Assert.True(File.Exists(redis.CaFile));
            await app.StopAsync(bound.Token);
        }
        Assert.False(File.Exists(redis.CaFile));
    }
}
