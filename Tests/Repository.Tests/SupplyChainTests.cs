using System.Text.RegularExpressions;

namespace AspireRedis.Repository.Tests;

public sealed class SupplyChainTests
{
    [Theory]
    [InlineData(".github/workflows/test.yml")]
    [InlineData(".github/workflows/release.yml")]
    [InlineData(".github/workflows/release-checks.yml")]
    public void Workflow_names_each_external_action_by_its_commit(string workflow)
        => Assert.All(Find(workflow, @"uses: (?!\./)(\S+)"), action => Assert.Matches("@[0-9a-f]{40}$", action));

    [Fact]
    public void Only_the_job_that_publishes_a_release_can_write_to_the_repository()
    {
        var workflow = string.Join('\n', SourceTree.Lines(".github/workflows/release.yml"));

        var parts = workflow.Split("\n  publish:\n");

        Assert.Contains("\npermissions:\n  contents: read\n", parts[0], StringComparison.Ordinal);
        Assert.DoesNotContain(": write", parts[0], StringComparison.Ordinal);
        Assert.DoesNotContain("actions/checkout", parts[1], StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("src/Hosting/Containers/RedisImageTags.cs", "Tag = \"(.+)\"")]
    [InlineData("deploy/compose/compose.yaml", "REDIS_VERSION:-(.+)}")]
    [InlineData("deploy/compose/hosts.yaml", "REDIS_VERSION:-(.+)}")]
    [InlineData("deploy/kubernetes/redis/kustomization.yaml", "newTag: \"(.+)\"")]
    public void Default_image_of_Redis_is_the_newest_one_that_the_tests_run(string file, string pattern)
        => Assert.Equal(Find("eng/container-engine", "^newest=(.+)"), Find(file, pattern).Distinct());

    private static IEnumerable<string> Find(string file, string pattern)
        => SourceTree.Lines(file).SelectMany(line => Regex.Matches(line, pattern)).Select(match => match.Groups[1].Value);
}
