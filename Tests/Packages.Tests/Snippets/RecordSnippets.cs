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

    #region typed-id
    public readonly record struct MemberId(Guid Value) : ITypedId<Guid>;
    #endregion

    #region versions
    public sealed record InvoiceV1(long Cents);
    [RedisName("invoice")]
    public sealed record Invoice(decimal Total, string Currency);
    #endregion

    public static async Task UseAsync(IHostApplicationBuilder builder, IRedisStore store, string email, string? cursor)
    {
        #region start
        var redis = builder.AddRedisCoordination();   // Declare types here. Inject an IRedisStore to use them.

        await store.WriteAsync(tx => tx.Set("ann", new Member("ann@example.com", "chess", DateTimeOffset.UtcNow)));
        var ann = await store.GetAsync<Member>("ann");
        #endregion

        #region unique
        var byEmail = new UniqueIndex<Member, string>("email", member => member.Email.ToLowerInvariant());
        redis.Record<Member>(record => record.Index(byEmail));
        #endregion

        #region lists
        var byClub = new RecordIndex<Member, string, DateTimeOffset>("by-club", member => member.Club, orderBy: member => member.JoinedAt);
        redis.Record<Member>(record => record.Index(byClub));

        var year = new DateTimeOffset(2027, 1, 1, 0, 0, 0, TimeSpan.Zero);
        var joined = store.Query(byClub, "chess").From(year).Before(year.AddYears(1));
        var total = await joined.CountAsync();
        var page = await joined.Descending().ToPageAsync(count: 20, cursor);
        await foreach (var (id, member) in joined)
        {
            Console.WriteLine($"{id}: {member.Email}");
        }
        #endregion

        #region tenants
        var emailInTenant = new UniquePerPartitionKeyIndex<Member, string>("email", member => member.Email);
        redis.Partition("tenants", 16)
            .Record<Club>()
            .Record<Member>(record => record.Index(emailInTenant));

        var found = await store.FindAsync(emailInTenant, email, partitionKey: "acme");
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
