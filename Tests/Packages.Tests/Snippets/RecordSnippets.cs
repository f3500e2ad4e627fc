using System.Text.Json.Serialization;
using AspireRedis.Coordination;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Packages.Tests.Snippets;

/// <summary>Contains the code from docs/guides/records.md.</summary>
internal static class RecordSnippets
{
    #region member
    public sealed record Member(string Email, string? Club, DateTimeOffset JoinedAt);
    #endregion

    #region hierarchy
    [JsonDerivedType(typeof(CardPayment), "card")]
    [JsonDerivedType(typeof(Transfer), "transfer")]
    public abstract record Payment(decimal Amount);
    public sealed record CardPayment(decimal Amount, bool IsCaptured) : Payment(Amount);
    public sealed record Transfer(decimal Amount, string Iban) : Payment(Amount);
    #endregion

    #region defaults
    public sealed record Account(decimal Balance, bool IsFrozen = false);

    public sealed class Profile
    {
        [DefaultIfMissing]
        public string Language { get; set; } = "en";
    }
    #endregion

    #region versions
    public sealed record InvoiceV1(long Cents);
    public sealed record Invoice(decimal Total, string Currency);
    #endregion

    #region wallet
    public sealed record Wallet(decimal Balance);
    public sealed record WalletOpened(string WalletId);
    public sealed record Deposited(string WalletId, decimal Amount);
    #endregion

    public static async Task UseAsync(
        IHostApplicationBuilder builder,
        IRedisStore store,
        IConsumerGroups groups,
        string id,
        string email)
    {
        #region start
        var redis = builder.AddRedisCoordination();   // Declare types here. Inject an IRedisStore to use them.

        await store.WriteAsync(tx => tx.Set("ann", new Member("ann@example.com", "chess", DateTimeOffset.UtcNow)));
        var ann = await store.GetAsync<Member>("ann");
        #endregion

        #region unique
        redis.Record<Member>(record => record
            .Unique("email", member => member.Email.ToLowerInvariant()));

        var isNew = await store.TransactAsync(async tx =>
        {
            if (await tx.FindAsync<Member>("email", email.ToLowerInvariant()) is not null)
            {
                return false;
            }

            tx.Set(id, new Member(email, "chess", DateTimeOffset.UtcNow));
            return true;
        });
        #endregion

        #region lists
        redis.Record<Member>(record => record
            .Index("by-club", member => member.Club, orderBy: member => member.JoinedAt)
            .OrderedIndex("all"));

        var page = await store.ListAsync<Member>("by-club", "chess", count: 20, descending: true);
        var everyone = await store.ListAsync<Member>("all");
        if (everyone.Next is not null)
        {
            everyone = await store.ListAsync<Member>("all", cursor: everyone.Next);
        }
        #endregion

        #region counts
        var hasJoined = await store.TransactAsync(async tx =>
        {
            var club = await tx.GetAsync<Club>("chess") ?? new Club(Members: 0);
            if (club.Members >= 3)
            {
                return false;
            }

            tx.Set("chess", new Club(club.Members + 1));
            tx.Set(id, new Member(email, "chess", DateTimeOffset.UtcNow));
            return true;
        });
        #endregion

        #region tenants
        redis.Partition("tenants", 16)
            .Record<Club>()
            .Record<Member>(record => record.UniquePerPartitionKey("email", member => member.Email))
            .Event<MemberJoined>(joined => joined.TenantId);

        await store.WriteAsync(tx =>
        {
            tx.Set("acme/ann", new Member(email, "acme/chess", DateTimeOffset.UtcNow));
            tx.Publish(new MemberJoined("acme", "ann"));
        });
        var found = await store.FindAsync<Member>("email", email, partitionKey: "acme");
        #endregion

        #region upcast
        redis.Record<Invoice>(record => record
            .Version(2)
            .Upcast<InvoiceV1>(1, old => new Invoice(old.Cents / 100m, "EUR")));
        #endregion

        #region history
        redis.Record<Wallet>(record => record
            .StartsWith<WalletOpened>(_ => new Wallet(Balance: 0))
            .Fold<Deposited>((wallet, deposited) => new Wallet(wallet.Balance + deposited.Amount)));

        await store.TransactAsync(tx => tx.AppendAsync<Wallet>(id, new WalletOpened(id)));
        await store.TransactAsync(tx => tx.AppendAsync<Wallet>(id, new Deposited(id, 10), expectedVersion: 1));

        var current = await store.GetAsync<Wallet>(id);
        var history = await store.ReadHistoryAsync<Wallet>(id).ToListAsync();
        var empty = await store.GetAtVersionAsync<Wallet>(id, version: 1);
        #endregion

        #region erasure
        await store.WriteAsync(tx => tx.Delete<Wallet>(id));

        // Inject IConsumerGroups.
        var erased = await groups.EraseAsync<Deposited>(deposited => deposited.WalletId == id);
        var isComplete = erased.IsComplete;
        #endregion
    }

    public sealed record Club(int Members);

    public sealed record MemberJoined(string TenantId, string MemberId);
}
