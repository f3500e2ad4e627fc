using Aspire.Hosting;
using Xunit;

namespace AspireRedis.AppHost.Tests.Full;

/// <summary>Tests deployments with TLS. The certificates are created when the application starts.</summary>
public sealed class TlsTests
{
    [Fact]
    public void WithTls_throws_when_a_certificate_file_does_not_exist()
    {
        var redis = OwnModel.Create("executable").AddRedisSentinel("redis");
        Assert.Throws<FileNotFoundException>(() => redis.WithTls("/no/such.crt", "/no/such.key", "/no/such-ca.crt"));
        Assert.False(redis.Resource.TlsEnabled);
    }
}
