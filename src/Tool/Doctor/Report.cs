using AspireRedis.Tool.Doctor.Reading;
using AspireRedis.Tool.Doctor.Rules;

namespace AspireRedis.Tool.Doctor;

/// <summary>Formats findings and rules as text.</summary>
internal static class Report
{
    private const int Columns = 100;

    public static string Of(Deployment deployment, IReadOnlyList<Finding> findings)
    {
        var width = Rule.All.Max(r => r.Id.Length);
        var indent = new string(' ', width + 10);
        List<string> lines = [deployment.Describe()];
        foreach (var (rule, what, where, fix) in findings)
        {
            lines.Add($"""

                {rule.Severity,-8} {rule.Id.PadRight(width)} {what}
                {Wrap(indent, $"at {string.Join(", ", where)}")}
                {Wrap(indent, rule.Reason)}
                {indent}-> {fix}
                """);
        }

        lines.Add("");
        lines.AddRange(deployment.NotExamined.Select(part => $"Not examined: {part}"));

        var errors = findings.Count(f => f.Rule.Severity == Severity.Error);
        lines.Add(findings.Count == 0
            ? $"No problems found. {Rule.All.Count} rules were checked."
            : $"Errors: {errors}, warnings: {findings.Count - errors}. "
                + "CONFIG SET changes last until a restart. CONFIG REWRITE saves them.");
        return string.Join('\n', lines);
    }

    /// <summary>Writes the reason and the fix for each rule.</summary>
    public static void WriteRules(TextWriter to)
    {
        const string Indent = "         ";
        foreach (var rule in Rule.All)
        {
            to.WriteLine($"{rule.Severity,-8} {rule.Id}\n{Wrap(Indent, rule.Reason)}\n{Indent}-> {rule.Fix}\n");
        }
    }

    private static string Wrap(string indent, string text)
    {
        List<string> lines = [""];
        foreach (var word in text.Split(' '))
        {
            if (lines[^1].Length > 0 && indent.Length + lines[^1].Length + word.Length > Columns)
            {
                lines.Add("");
            }

            lines[^1] += $"{word} ";
        }

        return string.Join('\n', lines.Select(line => indent + line.TrimEnd()));
    }
}
