namespace AspireRedis.Coordination.Tests.Support.Releases;

/// <summary>The application code of a release, independent of its record class.</summary>
internal interface IReleaseCode
{
    void Declare(RedisCoordinationBuilder redis);

    Migration MigrationOf(IRedisStore store);

    Task WriteAsync(IRedisStore store, Item item);

    Task DeleteAsync(IRedisStore store, string id);

    Task<Item?> GetAsync(IRedisStore store, string id);

    Task<string?> FindAsync(IRedisStore store, string index, Item item);

    Task<string[]> ListAsync(IRedisStore store, string index, string? group);
}

internal sealed class ReleaseCode<T>(Release release) : IReleaseCode
    where T : class, IStoredItem<T>
{
    public void Declare(RedisCoordinationBuilder redis) => redis.Partition("tenants", 2).Event<Item>(item => item.Id).Record<T>(record =>
    {
        record.Name("item").Version(release.Classes.Count);
        release.RemovedIndexes.ForEach(name => record.RemoveIndex(name));
        release.Indexes.ForEach(index => DeclareIndex(record, index.Name, index.Kind));
        if (release.HasHistory)
        {
            record.StartsWith<Item>(item => Fold(0, item)).Fold<Item>((stored, item) => Fold(stored.ToItem().Amount, item));
            return;
        }

        for (var version = 1; version < release.Classes.Count; version++)
        {
            _ = release.Classes[version - 1] == typeof(RenamedItem)
                ? record.Upcast<RenamedItem>(version, old => T.From(old.Content), keepsIndexes: true)
                : record.Upcast<NotedItem>(version, old => T.From(old.Value), keepsIndexes: true);
        }
    });

    public Migration MigrationOf(IRedisStore store) => store.MigrationOf<T>();

    public Task WriteAsync(IRedisStore store, Item item) => release.HasHistory
        ? store.TransactAsync(tx => tx.AppendAsync<T>(item.Id, item))
        : store.WriteAsync(tx => tx.Set(item.Id, T.From(item)));

    public Task DeleteAsync(IRedisStore store, string id) => store.WriteAsync(tx => tx.Delete<T>(id));

    public async Task<Item?> GetAsync(IRedisStore store, string id) => (await store.GetAsync<T>(id))?.ToItem();

    public async Task<string?> FindAsync(IRedisStore store, string index, Item item)
        => (await store.FindAsync(UniqueCode(index), item.Code, item.Id.Split('/')[0]))?.Key;

    public async Task<string[]> ListAsync(IRedisStore store, string index, string? group)
    {
        var query = group is null ? store.Query(ByAmount(index)) : store.Query(ByGroup(index), group);
        var page = await query.SkipUnreadable().ToPageAsync();
        return [.. page.Items.Select(item => item.Key), .. page.UnreadableIds];
    }

    private static RecordBuilder<T> DeclareIndex(RecordBuilder<T> record, string name, IndexKind kind) => kind switch
    {
        IndexKind.UniqueCode => record.Index(UniqueCode(name)),
        IndexKind.ByGroup => record.Index(ByGroup(name)),
        _ => record.Index(ByAmount(name)),
    };

    private static UniquePerPartitionKeyIndex<T, string> UniqueCode(string name) => new(name, stored => stored.ToItem().Code);

    private static RecordIndex<T, string> ByGroup(string name) => new(name, stored => GroupOf(stored.ToItem()));

    private static OrderedIndex<T, long> ByAmount(string name) => new(name, stored => stored.ToItem().Amount);

    private static string GroupOf(Item item) => item.Group == Item.BadGroup ? throw new FormatException() : item.Group;

    private T Fold(long sum, Item item) => T.From(item with { Amount = sum + (release.Factor * item.Amount) });
}
