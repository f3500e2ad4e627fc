namespace AspireRedis.Models.Tests;

[Trait("Speed", "Long")]
public sealed class SpinTests : IDisposable
{
    private readonly TemporaryDirectory _folder = new();
    private readonly string _model;

    public SpinTests()
    {
        _model = Path.Combine(_folder.Path, "count.pml");
        File.WriteAllText(_model, "byte n; init { do :: n < 100 -> n++; assert(n <= LIMIT) od }\n");
    }

    public void Dispose() => _folder.Dispose();

    [ProgramTheory(RequiredProgram.Spin)]
    [InlineData("LIMIT=100", null)]
    [InlineData("LIMIT=99", "(n<=99)")]
    public async Task Search_reports_the_violated_assertion(string defines, string? violation)
        => Assert.Equal(violation, (await Spin.CheckAsync(_model, defines)).Violation);

    [ProgramFact(RequiredProgram.Spin)]
    public async Task Incomplete_search_is_not_a_success()
    {
        var thrown = await Assert.ThrowsAsync<InvalidOperationException>(
            () => Spin.CheckAsync(_model, "LIMIT=99", maxDepth: 20));

        Assert.Contains("incomplete", thrown.Message, StringComparison.Ordinal);
    }
}
