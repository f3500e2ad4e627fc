namespace AspireRedis.Coordination;

/// <summary>Lets a property keep its initial value if a stored record or event does not contain it.</summary>
/// <remarks>
/// Add it to a new property of a type that already has data. A constructor parameter with a default value does not need
/// it. Any other missing property makes the record or event unreadable.
/// </remarks>
[AttributeUsage(AttributeTargets.Property | AttributeTargets.Field)]
public sealed class DefaultIfMissingAttribute : Attribute;
