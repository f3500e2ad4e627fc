namespace AspireRedis.Coordination;

/// <summary>
/// Gives a stored class its name in Redis. Each class that the library stores or sends needs one, such as a record or an event.
/// Redis never stores the name of the class, so you can rename or move it.
/// </summary>
/// <remarks>A <c>Name</c> option takes precedence over this attribute. A derived class does not inherit the name.</remarks>
/// <param name="name">The name, such as <c>order-placed</c>. If you change it, the data of the former name is no longer found.</param>
[AttributeUsage(AttributeTargets.Class | AttributeTargets.Struct | AttributeTargets.Interface | AttributeTargets.Enum, Inherited = false)]
public sealed class RedisNameAttribute(string name) : Attribute
{
    /// <summary>Gets the name in Redis.</summary>
    public string Name => name;
}
