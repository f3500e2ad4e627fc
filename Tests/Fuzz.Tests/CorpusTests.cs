namespace AspireRedis.Fuzzing;

/// <summary>
/// Runs each target with the files in <c>Corpus</c>. They contain typical inputs, which afl-fuzz starts with, and inputs that have revealed
/// bugs.
/// </summary>
public sealed class CorpusTests
{
    /// <summary>Gets the test cases: the name of a target, and an input file.</summary>
    public static IEnumerable<object[]> Inputs { get; } = [.. FuzzTargets.All.SelectMany(target => Directory
        .GetFiles(Path.Combine(AppContext.BaseDirectory, "Corpus", target.Name))
        .Select(file => new object[] { target.Name, Path.GetFileName(file) }))];

    [Theory]
    [MemberData(nameof(Inputs))]
    public void No_saved_fuzz_input_causes_an_undocumented_exception(string target, string file)
        => FuzzTargets.Of(target).Read(File.ReadAllBytes(Path.Combine(AppContext.BaseDirectory, "Corpus", target, file)));
}
