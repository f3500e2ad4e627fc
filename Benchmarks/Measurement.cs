using System.Globalization;

namespace AspireRedis.Benchmarks;

/// <summary>A benchmark result. <see cref="Target"/> is a text such as <c>at most 1.25</c>.</summary>
internal sealed record Measurement(string Name, double Value, string Unit, string Target)
{
    /// <summary>Returns true if the target is a bound or a number, and the value does not meet it.</summary>
    public bool MissesTarget()
    {
        var numberStart = Target.LastIndexOf(' ') + 1;
        if (!double.TryParse(Target.AsSpan(numberStart), CultureInfo.InvariantCulture, out var bound))
        {
            return false;
        }

        return Target[..numberStart] switch
        {
            "at most " => Value > bound,
            "at least " => Value < bound,
            "below " => Value >= bound,
            "above " => Value <= bound,
            "" => Value != bound,
            _ => throw new FormatException($"The target '{Target}' of {Name} is not a known kind of bound."),
        };
    }
}
