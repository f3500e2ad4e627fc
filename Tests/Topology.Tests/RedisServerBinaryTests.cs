using AspireRedis.Harness;
using AspireRedis.Hosting.Executables;
using AspireRedis.LocalServers;

namespace AspireRedis.Topology.Tests;

public sealed class RedisServerBinaryTests
{
    [Fact]
    public void Redis_binary_is_found_and_reports_its_version()
    {
        Requires.RedisServer();

        var binary = RedisServerBinary.Find();

        Assert.True(Path.IsPathRooted(binary.Path));
        Assert.True(binary.Version.Major >= 6, $"{binary}");
    }

    [Fact]
    public void Error_explains_how_to_install_Redis_when_the_binary_is_missing()
    {
        using var empty = new TemporaryDirectory();

        var error = Assert.Throws<InvalidOperationException>(() => RedisServerBinary.Find(null, empty.Path));

        Assert.Contains("apt-get install redis-server", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void Binary_named_in_the_environment_must_exist_and_be_a_Redis_server()
    {
        Requires.Posix();

        Assert.Contains("/no/such", Assert.Throws<InvalidOperationException>(() => RedisServerBinary.Find("/no/such", "")).Message,
            StringComparison.Ordinal);
        Assert.Contains("did not print a Redis version",
            Assert.Throws<InvalidOperationException>(() => RedisServerBinary.Find("/bin/echo", "")).Message,
            StringComparison.Ordinal);
    }
}
