using System.Text.RegularExpressions;

namespace AspireRedis.Repository.Tests;

/// <summary>
/// Compares the names of settings and telemetry with the files in <c>Snapshots</c>, because dashboards and operators depend
/// on these names. To accept a change, run these tests once with the environment variable <c>UPDATE_SNAPSHOTS=1</c>.
/// </summary>
public sealed partial class SnapshotTests
{
    [Fact]
    public void Metrics_and_spans_keep_their_names()
        => AssertSame("telemetry.txt", Matches(Instrument(), Span(), Source()));

    [Fact]
    public void Settings_keep_their_names()
        => AssertSame("settings.txt", Matches(Setting(), SettingConstant()).Concat(Product()
            .SelectMany(text => OptionsClass().Matches(text).SelectMany(type => Property().Matches(type.Groups["body"].Value)
                .Select(property => $"{type.Groups["name"].Value}.{property.Groups["name"].Value}")))));

    private static void AssertSame(string file, IEnumerable<string> lines)
    {
        string[] actual = [.. lines.Distinct().Order(StringComparer.Ordinal)];
        Assert.NotEmpty(actual);
        var path = Path.Combine(SourceTree.Root, "Tests/Repository.Tests/Snapshots", file);
        if (Environment.GetEnvironmentVariable("UPDATE_SNAPSHOTS") == "1")
        {
            File.WriteAllText(path, string.Join('\n', actual) + '\n');
        }
        var expected = File.ReadAllLines(path);
        Assert.True(actual.SequenceEqual(expected), $"{file} differs. Accept the change with UPDATE_SNAPSHOTS=1, or undo it:\n"
            + string.Join('\n', expected.Except(actual).Select(l => $"- {l}").Concat(actual.Except(expected).Select(l => $"+ {l}"))));
    }

    private static IEnumerable<string> Product()
        => SourceTree.Files(".cs").Where(path => !NoProduct().IsMatch(path))
            .Select(path => File.ReadAllText(Path.Combine(SourceTree.Root, path)));

    private static IEnumerable<string> Matches(params Regex[] patterns)
        => Product().SelectMany(text => patterns.SelectMany(pattern => pattern.Matches(text)).Select(match => match.Groups["name"].Value));

    [GeneratedRegex("^(Tests|Benchmarks|samples|src/Templates)/")]
    private static partial Regex NoProduct();

    [GeneratedRegex("""(Create(Observable)?(Counter|Histogram|Gauge|UpDownCounter)(<\w+>)?|Diagnostics\.Duration)\(\s*"(?<name>[^"]+)""")]
    private static partial Regex Instrument();

    [GeneratedRegex("""((StartActivity|StartSafely|StartClientSpan|(?:Operate|Activate)Async|StartScript|CommandSpan\.Start|[^\w.]Start)\(\s*|span\.DisplayName = )\$?"(?<name>[^"]+)""")]
    private static partial Regex Span();

    [GeneratedRegex("""const string \w*(MeterName|SourceName|Name) = "(?<name>AspireRedis[^"]*)""")]
    private static partial Regex Source();

    [GeneratedRegex("""([cC]onfiguration\[|GetSection\(|Bind(Configuration|Settings)\(|Settings\.Bind\([\w.]+, |GetSetting\(|GetValue<[^>]+>\(|GetEnvironmentVariable\()\$?"(?<name>[^"]+)""")]
    private static partial Regex Setting();

    [GeneratedRegex("""const string (Setting|Section|\w*Variable|Key|(Topology|Mode|Tls|Fsync|Latency)Key) = "(?<name>[A-Z][^"]+)""")]
    private static partial Regex SettingConstant();

    [GeneratedRegex("""(class|record) (?<name>\w+(Options|Definition|CoordinationSettings))\b(?<body>.*?)(^}|\z)""", RegexOptions.Singleline | RegexOptions.Multiline)]
    private static partial Regex OptionsClass();

    [GeneratedRegex("""^    public (required )?[^\s(]+(<[^(\n]*>)?\?? (?<name>\w+)(\s*=> _| \{ get; (set|init);|\s*\{\s*get( =>|\s*\{)[^}]*set)""",
        RegexOptions.Multiline)]
    private static partial Regex Property();
}
