namespace AspireRedis.Coordination;

/// <summary>Applies <c>RequireIdempotencyKey</c> to a controller, an action or an endpoint.</summary>
/// <remarks>It overrides the options of a group. It has an effect only in a host that calls <c>AddRedisCoordination</c>.</remarks>
[AttributeUsage(AttributeTargets.Class | AttributeTargets.Method)]
public class RequireIdempotencyKeyAttribute : Attribute
{
    /// <inheritdoc cref="IdempotencyOptions.IsOptional"/>
    public bool IsOptional { get => Options.IsOptional; set => Options.IsOptional = value; }

    /// <inheritdoc cref="IdempotencyOptions.IsOneTransaction"/>
    public bool IsOneTransaction { get => Options.IsOneTransaction; set => Options.IsOneTransaction = value; }

    /// <summary>Gets all options. Change them in the constructor of a derived attribute.</summary>
    protected internal IdempotencyOptions Options { get; } = new();
}
