using AspireRedis.Coordination;

namespace AspireRedis.Packages.Tests.Snippets;

/// <summary>Contains the code about indexes, history and erasure from docs/records.md.</summary>
internal static class IndexSnippets
{
    public static async Task UseAsync(RedisCoordinationBuilder redis, IRedisStore store, IConsumerGroups groups, string id, string email)
    {
        #region unique
        redis.Record<Member>(record => record.Unique("email", member => member.Email.ToLowerInvariant()));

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
        var next = page.Next is null ? null : await store.ListAsync<Member>("by-club", "chess", page.Next, 20, descending: true);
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

        #region history
        redis.Record<Wallet>(record => record
            .StartsWith<WalletOpened>(_ => new Wallet(Balance: 0))
            .Fold<Deposited>((wallet, deposited) => new Wallet(wallet.Balance + deposited.Amount)));

        await store.TransactAsync(tx => tx.AppendAsync<Wallet>(id, new WalletOpened(id)));
        await store.TransactAsync(tx => tx.AppendAsync<Wallet>(id, new Deposited(id, 10), expectedVersion: 1));

        var history = await store.ReadHistoryAsync<Wallet>(id).ToListAsync();
        var empty = await store.GetAtVersionAsync<Wallet>(id, version: 1);
        #endregion

        #region erasure
        await store.WriteAsync(tx => tx.Delete<Wallet>(id));
        var result = await groups.EraseAsync<Deposited>(deposited => deposited.WalletId == id);
        var isComplete = result.Remaining == 0;
        #endregion
    }

    public sealed record Member(string Email, string? Club, DateTimeOffset JoinedAt);

    public sealed record Club(int Members);

    public sealed record Wallet(decimal Balance);

    public sealed record WalletOpened(string WalletId);

    public sealed record Deposited(string WalletId, decimal Amount);
}
