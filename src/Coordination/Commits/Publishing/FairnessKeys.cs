using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>Checks the keys by which the queue tells tenants apart.</summary>
internal static class FairnessKeys
{
    /// <exception cref="ArgumentException">The key is empty or too long, or contains a control character.</exception>
    public static void Validate(string key)
    {
        ArgumentException.ThrowIfNullOrEmpty(key);
        if (key.Length > InputLimits.MaxFairnessKeyLength || key.Any(char.IsControl))
        {
            throw new ArgumentException(
                $"A fairness key must have at most {InputLimits.MaxFairnessKeyLength} characters, and no control characters.",
                nameof(key));
        }
    }
}
