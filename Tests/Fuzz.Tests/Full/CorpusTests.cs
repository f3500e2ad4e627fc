using Xunit;

namespace AspireRedis.Fuzzing.Full;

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
    public void Each_corpus_input_is_parsed_or_rejected_as_documented(string target, string file)
        => FuzzTargets.Of(target).Read(File.ReadAllBytes(Path.Combine(AppContext.BaseDirectory, "Corpus", target, file)));
}
