namespace AspireRedis.Analyzers.Tests;

/// <summary>Tests where the fix writes, and what it leaves alone.</summary>
[Trait("Speed", "Fast")]
public sealed class FixTests
{
    private const string Using = "using AspireRedis.Coordination;";
    private const string Name = "[RedisName(\"seat\")]";

    private static readonly string s_use = TestSolution.Program("tx.Delete<Seat>(null); tx.Publish(new Seat());");

    [Theory]
    [InlineData("public record Seat;", $"{Using}\n\n{Name}\npublic record Seat;")]
    [InlineData("// Licence\n\n/// <summary/>\n[Serializable]\npublic record Seat;", $"// Licence\n\n{Using}\n\n/// <summary/>\n{Name}\n[Serializable]\npublic record Seat;")]
    [InlineData("#define A\npublic record Seat;", $"#define A\n{Using}\n\n{Name}\npublic record Seat;")]
    [InlineData("using System.IO;\r\n\r\npublic record Seat;", $"using System.IO;\r\n{Using}\r\n\r\n{Name}\r\npublic record Seat;")]
    [InlineData("using System.IO;\nusing Microsoft;\npublic record Seat;", $"using System.IO;\n{Using}\nusing Microsoft;\n{Name}\npublic record Seat;")]
    [InlineData($"{Using}\nrecord Row; public record Seat;", $"{Using}\nrecord Row; {Name} public record Seat;")]
    [InlineData("class RedisNameAttribute;\npublic record Seat;", "class RedisNameAttribute;\n[global::AspireRedis.Coordination.RedisName(\"seat\")]\npublic record Seat;")]
    public async Task Class_in_another_project_gets_one_attribute_and_keeps_its_format(string before, string after)
    {
        using var solution = new TestSolution().Add("Contracts", before).Add("Api", s_use).Add("Worker", s_use);

        await solution.FixAsync();

        Assert.Equal(after, await solution.TextAsync("Contracts"));
        Assert.Empty(await solution.WarningsAsync());
    }

    [Theory]
    [InlineData("nameof(Seat)", "\"Seat\"")]
    [InlineData("name: nameof(Seat) + \"-v2\"", "name: \"Seat-v2\"")]
    [InlineData("$\"hall-{nameof(Seat)}\"", "\"hall-Seat\"")]
    public async Task Name_with_nameof_is_reported_and_becomes_its_current_text(string before, string after)
    {
        const string Others = "\n[Obsolete(nameof(Row))]\nrecord Row;\nclass Hall(IRedisTransaction tx) { void Run() => tx.Delete<Box>(null); }\n";
        using var solution = new TestSolution().Add("App", $"{Using}\n[RedisName({before})]\nrecord Seat;{Others}record Box;");
        var warnings = await solution.WarningsAsync();

        await solution.FixAsync();

        Assert.Contains(warnings, warning => warning.StartsWith("'Seat' has a name in Redis that a rename", StringComparison.Ordinal));
        Assert.Equal($"{Using}\n[RedisName({after})]\nrecord Seat;{Others}[RedisName(\"box\")]\nrecord Box;", await solution.TextAsync("App"));
        Assert.Empty(await solution.WarningsAsync());
    }

    [Fact]
    public async Task Private_nested_class_gets_its_own_name_without_that_of_the_outer_class()
    {
        const string Before = $"{Using}\nclass Outer(IRedisTransaction tx)\n{{\n    void Run() => tx.Delete<Seat>(null);\n    ";
        using var solution = new TestSolution().Add("App", Before + "private record Seat;\n}");

        await solution.FixAsync();

        Assert.Equal($"{Before}{Name}\n    private record Seat;\n}}", await solution.TextAsync("App"));
    }

    [Fact]
    public async Task Partial_class_gets_one_attribute()
    {
        using var solution = new TestSolution().Add("App", s_use, "partial class Seat;", "partial class Seat;");

        await solution.FixAsync();

        Assert.Equal("Seat=seat", await solution.NamesAsync());
    }

    [Fact]
    public async Task Project_without_the_package_is_left_alone_and_the_warning_says_what_to_do()
    {
        using var solution = new TestSolution().AddWithoutLibrary("Contracts", "public record Seat;").Add("Api", s_use);

        await solution.FixAsync();

        Assert.Equal("", await solution.NamesAsync());
        Assert.Equal(
            $"'Seat' has no name in Redis. Add {Name} to it in Contracts, which needs a reference to AspireRedis.Coordination for that. "
            + "If you cannot change the class, set its Name option to \"seat\".",
            Assert.Single(await solution.WarningsAsync()));
    }

    [Fact]
    public async Task File_is_left_alone_if_a_project_without_the_package_also_compiles_it()
    {
        using var solution = new TestSolution().Add("Api", "record Seat;", s_use).AddWithoutLibrary("Client");
        solution.RemoveProjectReferences("Client");
        await solution.LinkAsync("Api", "Client");

        await solution.FixAsync();

        Assert.Equal("", await solution.NamesAsync());
    }

    [Fact]
    public async Task File_local_class_is_left_alone_because_its_name_depended_on_its_path()
    {
        using var solution = new TestSolution().Add("App", s_use + "file record Seat;");

        await solution.FixAsync();

        Assert.Equal("", await solution.NamesAsync());
        Assert.Contains("copy the name from Redis", Assert.Single(await solution.WarningsAsync()));
    }
}
