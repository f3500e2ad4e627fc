using System.Text.Json;
using AspireRedis.Contracts;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using AspireRedis.Topology;
using MimeKit;
using StackExchange.Redis;

namespace AspireRedis.Chaos.Checking;

/// <summary>
/// Reads the stored data directly from the primary instead of through the services, and reads emails from the pickup folder.
/// </summary>
internal sealed class StateReader : IAsyncDisposable
{
    private const int PageSize = 1000;

    // If the shop renames a property, reading must fail. Otherwise, the checker would compare zeros.
    private static readonly JsonSerializerOptions s_json = new(JsonSerializerOptions.Web) { RespectRequiredConstructorParameters = true };

    private readonly ConnectionMultiplexer _connection;

    private readonly ShopPartitions _partitions;

    private StateReader(ConnectionMultiplexer connection, ShopPartitions partitions)
        => (_connection, _partitions) = (connection, partitions);

    private IDatabase Database => _connection.GetDatabase();

    /// <param name="topology">The topology of the servers.</param>
    /// <param name="primary">The current primary.</param>
    /// <param name="partitions">The partitions of the shop's keys, or null for a single partition.</param>
    public static Task<StateReader> ConnectAsync(RedisTopology topology, RedisNode primary, ShopPartitions? partitions = null)
        => ConnectAsync(ConfigurationOptions.Parse(topology.ConnectionStringOf(primary)), partitions);

    /// <param name="options">
    /// The connection options with the address of the primary, or with the nodes of a cluster. This method modifies them.
    /// </param>
    /// <param name="partitions">The partitions of the shop's keys, or null for a single partition.</param>
    public static async Task<StateReader> ConnectAsync(ConfigurationOptions options, ShopPartitions? partitions = null)
    {
        options.AsyncTimeout = 30_000;
        return new StateReader(await ConnectionMultiplexer.ConnectAsync(options), partitions ?? new ShopPartitions(1));
    }

    /// <inheritdoc cref="ShopStreams.UnsettledAsync(IDatabase)"/>
    public Task<string?> UnsettledAsync() => new ShopStreams(_partitions).UnsettledAsync(Database);

    /// <summary>Returns the placed orders. Leaves out the records without lines, which only prevent an order from being placed.</summary>
    public async Task<IReadOnlyList<StoredOrder>> OrdersAsync()
        => [.. (await ReadAsync<OrderRecord>("order")).Where(order => order.Value.Lines.Length > 0)
            .Select(order => new StoredOrder(order.Key, order.Value.UserId ?? "", order.Value.Steps[^1].Status, order.Value.Lines))];

    /// <param name="initial">The stock at the beginning of the run, by SKU.</param>
    public async Task<IReadOnlyList<StoredProduct>> ProductsAsync(IReadOnlyDictionary<string, int> initial)
    {
        var (products, sales) = (await ReadAsync<ProductRecord>("product"), await ReadAsync<SalesRecord>("product-sales@v1"));
        var unpaid = (await ReadAsync<QuotaRecord>("used-quota")).ToLookup(items => items.Key.Split('/')[0], items => items.Value);
        return [.. initial.Keys.Select(sku => products.GetValueOrDefault(sku) is not { } product ? new(sku, initial[sku], null, 0)
            : new StoredProduct(sku, initial[sku], product.OnHand - product.Reserved, sales.GetValueOrDefault(sku)?.UnitsSold ?? 0,
                product.Reserved, unpaid[sku].Sum(quota => quota.Count)))];
    }

    public async Task<IReadOnlyList<HeldItems>> HeldAsync()
        => [.. (await ReadAsync<ItemsRecord>("reserved-items"))
            .Select(items => new HeldItems(items.Key.Split('/')[0], items.Key.Split('/')[1], items.Value.Quantity))];

    public static async Task<IReadOnlyList<SentMail>> MailsAsync(string folder)
    {
        var mails = new List<SentMail>();
        foreach (var file in Directory.EnumerateFiles(folder, "*.eml"))
        {
            await using var content = File.OpenRead(file);
            var mail = await MimeMessage.LoadAsync(content);
            mails.Add(new SentMail(mail.MessageId ?? "", mail.Headers["X-Order-Id"] ?? "", mail.To.Mailboxes.Single().Address,
                mail.Subject?.EndsWith("is confirmed", StringComparison.Ordinal) ?? false));
        }
        return mails;
    }

    public ValueTask DisposeAsync() => _connection.DisposeAsync();

    /// <summary>Returns all records of a type by ID. The key is <c>TYPE:{PARTITION}:ID</c>, and the value is a version and JSON.</summary>
    private async Task<Dictionary<string, T>> ReadAsync<T>(string type)
    {
        var all = new Dictionary<string, T>(StringComparer.Ordinal);
        foreach (var server in _connection.GetServers().Where(s => s is { IsConnected: true, IsReplica: false }))
        {
            await foreach (var page in server.KeysAsync(pattern: type + ":{*}:*", pageSize: PageSize).Chunk(PageSize))
            {
                var values = await Task.WhenAll(page.Select(key => Database.StringGetAsync(key)));
                // SCAN may return a key that has expired since, or return a key twice while its slot is being moved.
                foreach (var (key, value) in page.Zip(values).Where(found => !found.Second.IsNull))
                {
                    all[$"{key}".Split("}:", 2)[1]] = JsonSerializer.Deserialize<T>($"{value}".Split('\n', 2)[1], s_json)!;
                }
            }
        }
        return all;
    }

    private sealed record OrderRecord(Line[] Lines, StepRecord[] Steps, string? UserId = null);

    private sealed record StepRecord(string Status);

    private sealed record ProductRecord(int OnHand, int Reserved);

    private sealed record SalesRecord(Dictionary<string, int> UnitsByMonth)
    {
        public int UnitsSold => UnitsByMonth.Values.Sum();
    }

    private sealed record QuotaRecord(int Count);

    private sealed record ItemsRecord(int Quantity);
}
