namespace AspireRedis.Tool.Doctor;

/// <summary>The result of using one feature.</summary>
/// <param name="Feature">The name of the feature.</param>
/// <param name="IsOptional">Whether an application can work without the feature.</param>
/// <param name="Error">The reason why the feature does not work; null if it works.</param>
internal sealed record TrialResult(string Feature, bool IsOptional, string? Error)
{
    public override string ToString()
    {
        if (Error is null)
        {
            return $"ok       {Feature}";
        }

        return IsOptional ? $"missing  {Feature}: {Error}" : $"FAILED   {Feature}: {Error}";
    }
}
