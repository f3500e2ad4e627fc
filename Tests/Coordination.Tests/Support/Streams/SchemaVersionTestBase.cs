namespace AspireRedis.Coordination.Tests.Support;

/// <summary>Contains the helpers that the <c>SchemaVersionTests</c> of several tiers share.</summary>
public abstract class SchemaVersionTestBase
{
    private protected static TestTopic<Named> First(string name) => new(name);

    private protected static TestTopic<NamedParts> Second(string name) => new(name, events =>
    {
        (events.Name, events.Version) = ("named", 2);
        events.Upcast<Named>(1, v => v.Name.Split(' ') is [var first, var last] ? new(first, last) : throw new FormatException("one name"));
    });
}
