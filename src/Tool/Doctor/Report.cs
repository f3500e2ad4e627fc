using AspireRedis.Coordination;
using AspireRedis.Tool.Doctor.Reading;

namespace AspireRedis.Tool.Doctor;

/// <summary>Formats findings and rules as text.</summary>
internal static class Report
{
    public static string Of(Deployment deployment, IReadOnlyList<ServerRule> broken, IEnumerable<string> advice)
    {
        List<string> lines = [deployment.Describe(), ""];
        foreach (var rule in broken)
        {
            lines.Add(rule.Id);
            lines.AddRange(rule.ListProblems(deployment.Facts).Select(problem => $"  {problem}"));
            lines.Add($"  -> {rule.Advice}{EffectOf(rule)}\n");
        }

        lines.AddRange(advice.Select(text => $"Advice: {text}"));
        lines.AddRange(deployment.NotExamined.Select(part => $"Not examined: {part}"));
        lines.Add(broken.Count == 0
            ? "No problems found."
            : $"Problems: {broken.Count}. CONFIG SET changes last until a restart. CONFIG REWRITE saves them.");
        return string.Join('\n', lines);
    }

    public static void WriteRules(TextWriter to)
    {
        foreach (var rule in ServerRule.All)
        {
            to.WriteLine($"{rule.Id}\n  {rule.Advice}{EffectOf(rule)}");
        }
    }

    private static string EffectOf(ServerRule rule) => rule.Level switch
    {
        RuleLevel.RefusesRelease => " New releases are refused on such a server.",
        RuleLevel.RefusesStart => " Services that need this do not start on such a server.",
        _ => "",
    };
}
