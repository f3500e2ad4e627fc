using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Commits.Records;

/// <summary>Checks that reads of many records or events have a limit of bytes, and still miss nothing.</summary>
public abstract class LargeRecordCases : TestHosts
{
    protected const int Megabyte = 1024 * 1024;

    private static readonly OrderedIndex<Document> s_all = new("all");

    [Fact]
    public async Task Page_of_large_records_ends_early_and_its_cursor_leads_to_all_others()
    {
        var app = await StartAsync(redis => redis.Record<Document>(record => record.Index(s_all)));
        var sizes = Enumerable.Range(0, 100).Select(number => number % 2 == 0 ? Megabyte / 2 : number * 1000).ToList();
        var ids = await StoreAsync(app, sizes);

        var first = await app.Store().Query(s_all).ToPageAsync();
        var second = await app.Store().Query(s_all).ToPageAsync(cursor: first.Next);

        Assert.InRange(first.Items.Sum(item => item.Value.Text.Length), 15 * Megabyte, 17 * Megabyte);
        Assert.Null(second.Next);
        Assert.Equal(ids.Zip(sizes), first.Items.Concat(second.Items).Select(item => (item.Key, item.Value.Text.Length)));
    }

    [Fact]
    public async Task Batches_of_large_records_have_about_4_MB()
    {
        var app = await StartAsync();
        var ids = await StoreAsync(app, [.. Enumerable.Repeat(Megabyte / 2, 20), 10]);
        var store = (RedisStore)app.Store();
        var reader = new RecordBatches(store.Storage, store.Records.Of<Document>(), default);

        var batches = await reader.ReadAsync([.. ids, "missing"]).ToListAsync();

        Assert.Equal([8, 8, 6], batches.Select(batch => batch.Count));
        Assert.Equal([.. ids, "missing"], batches.SelectMany(batch => batch).Select(read => read.Id));
    }

    [Theory]
    [InlineData(-1, false)]
    [InlineData(0, true)]
    public async Task Value_is_never_returned_in_part(int spareBytes, bool isReturned)
    {
        var app = await StartAsync();
        await StoreAsync(app, [100]);
        var storage = ((RedisStore)app.Store()).Storage;
        var whole = (await storage.ReadAsync("document:{default}:000", default)).Value!.Value;

        var stored = await storage.TryReadAsync("document:{default}:000", whole.Length + spareBytes, default);

        Assert.Equal(isReturned ? whole.ToArray() : null, stored?.Value?.ToArray());
    }

    [Theory]
    [InlineData(0, 0, 0)]
    [InlineData(0, 1, 1)]
    [InlineData(2500, 0, 2)]
    [InlineData(9000, 1, 4)]
    public async Task Read_of_fields_returns_all_stamps_and_the_values_that_fit(int maxBytes, int minValues, int expected)
    {
        var app = await StartAsync();
        var store = (RedisStore)app.Store();
        var key = "document:history:{default}:1";
        await store.RunSystemAsync(WriteAsync, options: null, default);
        var request = new FieldRequest([1, 2, 3, 4]) { Stamps = [3, 9], MaxBytes = maxBytes, MinValues = minValues };

        var fields = await store.Storage.ReadFieldsAsync(key, request, default);

        int?[] lengths = [0, null, 1000, 1000, 1000, null];
        Assert.Equal(lengths.Take(2 + expected), fields.Select(field => field.Value?.Length));
        Assert.Equal((await store.Storage.ReadAsync(RecordHistory.AddressIn(key, 3), default)).Version, fields[0].Version);

        Task WriteAsync(Transaction tx)
        {
            Array.ForEach([1, 2, 3], number => tx.Write(RecordHistory.AddressIn(key, number), new byte[1000]));
            return Task.CompletedTask;
        }
    }

    protected static async Task<List<string>> StoreAsync(IHost app, List<int> sizes)
    {
        var ids = sizes.Select((_, number) => $"{number:D3}").ToList();
        foreach (var (id, size) in ids.Zip(sizes))
        {
            await app.Store().WriteAsync(tx => tx.Set(id, new Document(new string('x', size))));
        }

        return ids;
    }

    [RedisName("document")]
    public sealed record Document(string Text);
}
