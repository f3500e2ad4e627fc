namespace AspireRedis.Coordination.Tests.Support.Releases;

/// <summary>The values that every release stores. This type is also the event of a history.</summary>
[RedisName("item")]
internal sealed record Item(string Id, string Code, string Group, long Amount)
{
    /// <summary>The group for which the function of an index throws.</summary>
    public const string BadGroup = "bad";
}

/// <summary>The class in which a release stores an <see cref="Item"/>.</summary>
internal interface IStoredItem<out T>
{
    static abstract T From(Item item);

    Item ToItem();
}

internal sealed record BasicItem(Item Value) : IStoredItem<BasicItem>
{
    public static BasicItem From(Item item) => new(item);

    public Item ToItem() => Value;
}

internal sealed record NotedItem(Item Value, string Note = "") : IStoredItem<NotedItem>
{
    public static NotedItem From(Item item) => new(item, "note");

    public Item ToItem() => Value;
}

internal sealed record RenamedItem(Item Content) : IStoredItem<RenamedItem>
{
    public static RenamedItem From(Item item) => new(item);

    public Item ToItem() => Content;
}
