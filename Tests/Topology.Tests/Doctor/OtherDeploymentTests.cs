using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using AspireRedis.Tool;
using AspireRedis.Tool.Doctor;
using StackExchange.Redis;

namespace AspireRedis.Topology.Tests.Doctor;

/// <summary>Tests the <c>doctor</c> command with a cluster, with a single server, and without a server.</summary>
public sealed class OtherDeploymentTests
{
    [Fact]
    public async Task Doctor_tool_reports_cluster_problems()
    {
        using var directory = new TemporaryDirectory();
        await using var cluster = await LocalCluster.StartAsync(
            RedisClusterTopology.Create(new() { NodeTimeout = TimeSpan.FromSeconds(1), Password = "secret" }), directory.Path);
        Assert.Empty(await Examination.OfAsync(cluster.Topology.ConnectionString));

        var (primary, replica) = (cluster.Topology.Primaries[1], cluster.Topology.ReplicasOf(cluster.Topology.Primaries[1])[0]);
        await cluster[primary].ExecuteAsync(default, "CONFIG", "SET", "cluster-require-full-coverage", "yes");
        Assert.Equal(["full-coverage"], await Examination.OfAsync(cluster.Topology.ConnectionString));

        await cluster[replica].ExecuteAsync(
            default, "CONFIG", "SET", "cluster-node-timeout", "15000", "cluster-replica-validity-factor", "0");
        await FoundAsync("full-coverage", "node-timeout", "stale-candidate");

        cluster[replica].Kill();
        await cluster[primary].ExecuteAsync(default, "CONFIG", "SET", "cluster-require-full-coverage", "no");
        await FoundAsync("no-replica", "not-reached");
        cluster[primary].Kill();
        await FoundAsync("not-reached", "slots");

        Task FoundAsync(params string[] ids) => Eventually.HoldsAsync(
            async () => Assert.Equal(ids, await Examination.OfAsync(cluster.Topology.ConnectionString)), string.Join(" and ", ids));
    }

    [Fact]
    public async Task Doctor_tool_reports_a_full_disk_on_a_single_server()
    {
        DiskLimit.PrepareForChildren();
        await using var own = await OwnServers.StartAsync();
        Assert.Empty(await Examination.OfAsync(own.ConnectionString));
        await own.Server.ExecuteAsync(default, "CONFIG", "SET", "appendfsync", "no");
        Assert.Equal(["no-fsync"], await Examination.OfAsync(own.ConnectionString));

        // With "appendfsync always", the server would exit instead.
        await own.Server.ExecuteAsync(default, "CONFIG", "SET", "appendfsync", "everysec");
        DiskLimit.Fill(own.Server.ProcessId);
        await own.Server.ExecuteAsync(default, "SET", "a", new string('a', 100_000));

        await Eventually.HoldsAsync(async () => Assert.Equal(["disk-failure", "no-fsync"], await Examination.OfAsync(own.ConnectionString)),
            "the server cannot write its append-only file");
        DiskLimit.Free(own.Server.ProcessId);
    }

    [Fact]
    public async Task Doctor_tool_reports_checks_that_the_user_lacks_permission_to_run()
    {
        await using var own = await OwnServers.StartAsync();
        await own.Server.ExecuteAsync(default, "ACL", "SETUSER", "poor", "on", ">secret", "+info", "+ping");

        var (exitCode, output, _) = await Examination.RunAsync([$"{own.ConnectionString},user=poor,password=secret"]);

        Assert.Equal(ExitCode.Success, exitCode);
        Assert.Contains($"{own.Server.Node.Address} rejects CONFIG GET: NOPERM", output, StringComparison.Ordinal);
        Assert.DoesNotContain("secret", output, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Doctor_tool_reads_the_connection_string_from_any_supported_source()
    {
        using var directory = new TemporaryDirectory();
        var (file, run) = (Path.Combine(directory.Path, "connection"), Path.Combine(directory.Path, "endpoints.env"));
        await File.WriteAllTextAsync(file, "file:1\n");
        await File.WriteAllTextAsync(run, "PAGE_URL=http://localhost:1/\nCLUSTER_NODES=run:1\n");
        Dictionary<string, string> environment = new() { [ConnectionChoice.RunVariable] = run };

        Assert.Equal("run:1", EndPoint(null, null));
        environment[ConnectionChoice.Variable] = "variable:1";
        Assert.Equal("variable:1", EndPoint(null, null));
        Assert.Equal("file:1", EndPoint(null, file));
        Assert.Equal("argument:1", EndPoint("argument:1", null));
        environment["ConnectionStrings__my_redis"] = "named:1";
        Assert.Equal("named:1", EndPoint("my-redis", null));

        string EndPoint(string? connection, string? from) => EndPointCollection.ToString(
            Assert.Single(ConnectionChoice.Make(connection, from, environment.GetValueOrDefault).Options.EndPoints));
    }

    [Theory]
    [InlineData(ExitCode.InvalidArguments, "--file", "/nowhere/at/all")]
    [InlineData(ExitCode.InvalidArguments, "localhost:6379,password=hidden,nonsense=hidden")]
    [InlineData(ExitCode.InvalidArguments, "password=hidden")]
    [InlineData(ExitCode.InvalidArguments, "localhost:1", "password=hidden")]
    [InlineData(ExitCode.InvalidArguments, "localhost:1,password=a", "hidden")]
    [InlineData(ExitCode.InvalidArguments, "localhost:1", "--password=hidden")]
    [InlineData(ExitCode.InvalidArguments, "localhost:1,password=hidden", "--file", "/nowhere")]
    [InlineData(ExitCode.Failed, "127.0.0.1:1,password=hidden")]
    public async Task Doctor_tool_error_sets_an_exit_code_and_does_not_print_the_password(
        int expected, params string[] arguments)
    {
        var (exitCode, output, errors) = await Examination.RunAsync(arguments);

        Assert.Equal((expected, ""), (exitCode, output));
        Assert.NotEmpty(errors);
        Assert.DoesNotContain("hidden", errors, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Doctor_tool_can_list_all_its_checks_with_their_fixes()
    {
        var (exitCode, output, _) = await Examination.RunAsync("--rules");

        Assert.Equal(ExitCode.Success, exitCode);
        Assert.All(ServerRule.All, rule => Assert.Contains($"{rule.Id}\n", output, StringComparison.Ordinal));
        Assert.All(ServerRule.All, rule => Assert.Contains(rule.Advice, output, StringComparison.Ordinal));
    }
}
