using AspireRedis.Coordination;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Packages.Tests.Snippets;

/// <summary>Contains the code from docs/guides/records.md.</summary>
internal static class RecordSnippets
{
    #region member
    [RedisName("member")]
    public sealed record Member(string Email, string? Club, DateTimeOffset JoinedAt);
    #endregion

    #region versions
    public sealed record InvoiceV1(long Cents);
    [RedisName("invoice")]
    public sealed record Invoice(decimal Total, string Currency);
    #endregion

    public static async Task UseAsync(IHostApplicationBuilder builder, IRedisStore store, string email)
    {
        #region start
        var redis = builder.AddRedisCoordination();   // Declare types here. Inject an IRedisStore to use them.

        await store.WriteAsync(tx => tx.Set("ann", new Member("ann@example.com", "chess", DateTimeOffset.UtcNow)));
        var ann = await store.GetAsync<Member>("ann");
        #endregion

        #region unique
        redis.Record<Member>(record => record
            .Unique("email", member => member.Email.ToLowerInvariant()));
        #endregion

        #region lists
        redis.Record<Member>(record => record
            .Index("by-club", member => member.Club, orderBy: member => member.JoinedAt)
            .OrderedIndex("all", orderBy: member => member.JoinedAt));

        var page = await store.ListAsync<Member>("by-club", "chess", count: 20, descending: true);
        var (id, oldest) = (await store.ListAsync<Member>("all")).Items[0];

        var year = new DateTimeOffset(2027, 1, 1, 0, 0, 0, TimeSpan.Zero);
        var joined = await store.ListAsync<Member>("by-club", "chess", from: year, before: year.AddYears(1));
        var total = await store.CountAsync<Member>("all", from: year, before: year.AddYears(1));
        #endregion

        #region tenants
        redis.Partition("tenants", 16)
            .Record<Club>()
            .Record<Member>(record => record.UniquePerPartitionKey("email", member => member.Email));

        var found = await store.FindAsync<Member>("email", email, partitionKey: "acme");
        #endregion

        #region upcast
        redis.Record<Invoice>(record => record
            .Version(2)
            .Upcast<InvoiceV1>(1, old => new Invoice(old.Cents / 100m, "EUR")));
        #endregion
    }

    [RedisName("club")]
    public sealed record Club(int Members);
}
