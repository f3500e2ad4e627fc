using System.Text.Json.Serialization;

namespace AspireRedis.UpgradeService.Parts;

internal enum Level
{
    Guest,
    Gold,
}

[JsonDerivedType(typeof(Card), "card")]
[JsonDerivedType(typeof(Transfer), "transfer")]
internal abstract record Method;

internal sealed record Card(string Digits) : Method;

internal sealed record Transfer(long Reference) : Method;

[RedisName("member")]
internal sealed record Member(
    string Email,
    string? Club,
    DateTimeOffset JoinedAt,
    decimal Fee,
    Level Level,
    Method Method,
    byte[] Photo,
    Dictionary<string, double> Scores);

internal sealed record Voucher(string Code);

[RedisName("account")]
internal sealed record Account(string Tenant, string Iban, int Balance);

/// <summary>Records with each kind of index, with expiry, and in partitions.</summary>
internal sealed class Records : Part
{
    private static readonly DateTimeOffset s_start = new(2020, 2, 29, 12, 0, 0, TimeSpan.FromHours(5.5));
    private static readonly string[] s_tenants = ["acme", "bolt", "crab", "dune", "écru"];
    private static readonly string?[] s_clubs = ["chess", "go", null];

    public static Partitions Tenants { get; } = new("tenants", 8);

    public override RedisAccessRules Allow(RedisAccessRules rules) => rules.Records("member", "coupon", "account").ListsKeys();

    public override void Declare(RedisCoordinationBuilder redis, bool works)
    {
        redis.Record<Member>(record => record.WithIndexes());
        redis.Record<Voucher>(record => record.Name("coupon").WithIndexes());
        redis.Partition(Tenants).Record<Account>(record => record.WithIndexes());
    }

    public override async Task BeginAsync()
    {
        await Store.WriteAsync(
            tx =>
            {
                foreach (var i in Numbers(0, 29))
                {
                    tx.Set($"m{i}", MemberOf(i));
                }

                tx.Set("gone", MemberOf(99));
                tx.Set("long", new Voucher("LONG"), TimeSpan.FromDays(2));
            },
            Patience);
        await Store.WriteAsync(tx => tx.Delete<Member>("gone"));
        Notes.AddTime("voucher is due", Soon);
        await Store.WriteAsync(tx => tx.Set("short", new Voucher("SHORT"), Soon));
        foreach (var tenant in s_tenants)
        {
            await Store.WriteAsync(tx => Array.ForEach([2, 0, 1], i => tx.Set($"{tenant}/{i}", new Account(tenant, $"DE{i}", i))));
        }

        var firstPage = await Indexes.ListByFeeAsync(count: 10);
        Notes.Add("next page", firstPage.Next);
    }

    public override async Task FinishAsync()
    {
        await ExpectExceptionAsync<DuplicateValueException>(
            "a second member with one email", () => Store.WriteAsync(tx => tx.Set("twin", MemberOf(3)), Patience));
        await ExpectExceptionAsync<DuplicateValueException>(
            "a second account with one IBAN", () => Store.WriteAsync(tx => tx.Set("acme/9", new Account("acme", "DE1", 0))));

        // The member that this check changes must leave her old entries in all indexes.
        await Store.WriteAsync(tx => tx.Set($"m{Run}", MemberOf(Run + 100)));
        if (Run > 1)
        {
            return;
        }

        await Store.TransactAsync(RenameShortVoucherAsync);
        await EventuallyAsync("the short voucher", null, () => Store.GetAsync<Voucher>("short"));
        Notes.AddTime("voucher came");
        ExpectNotEarly("voucher");
        await Store.WriteAsync(tx => tx.Set("again", new Voucher("SHORT")));
    }

    public override async Task VerifyAsync()
    {
        var members = Numbers(0, 29).ToDictionary(i => $"m{i}", i => MemberOf(i >= 1 && i <= Run ? i + 100 : i));
        foreach (var (id, member) in members)
        {
            Expect($"the member {id}", Json(member), Json(await Store.GetAsync<Member>(id)));
            Expect($"the member with the email of {id}", id, await FindMemberAsync(member.Email));
        }

        Expect("the member with a changed email", null, await FindMemberAsync(MemberOf(Run).Email));
        Expect("the member with a deleted email", null, await FindMemberAsync(MemberOf(99).Email));

        var players = members.Where(member => member.Value.Club == "chess").OrderBy(member => member.Value.JoinedAt);
        Expect("the chess club", IdsOf(players), IdsOf(await Indexes.ListClubAsync("chess")));
        Expect("the members by fee", IdsOf(members.OrderBy(member => member.Value.Fee)), IdsOf(await Indexes.ListByFeeAsync(count: 100)));

        var nextPage = await Indexes.ListByFeeAsync(count: 2, cursor: Notes.Of("next page")[0]);
        Expect("the page after an old cursor", "m10 m11", IdsOf(nextPage));
        Expect("the vouchers", "again long", IdsOf(await Indexes.ListVouchersAsync()));
        foreach (var tenant in s_tenants)
        {
            var found = await Indexes.FindAccountAsync(tenant, "DE1");
            Expect($"an IBAN of {tenant}", new Account(tenant, "DE1", 1), found?.Value);
            Expect($"the accounts of {tenant}", $"{tenant}/0 {tenant}/1 {tenant}/2", IdsOf(await Indexes.ListAccountsAsync(tenant)));
        }
    }

    /// <summary>Changes the voucher, and keeps the deadline that the earlier release has stored.</summary>
    private static async Task RenameShortVoucherAsync(IRedisTransaction tx)
    {
        if (await tx.GetAsync<Voucher>("short") is not null)
        {
#if FORMAT_1 || FORMAT_2
            tx.Set("short", new Voucher("SHORTER"));
#else
            tx.Set("short", new Voucher("SHORTER"), keepTimeToLive: true);
#endif
        }
    }

    private static async Task<string?> FindMemberAsync(string email)
    {
        var found = await Indexes.FindMemberAsync(email);
        return found?.Key;
    }

    private static string IdsOf<T>(Page<KeyValuePair<string, T>> page) => IdsOf(page.Items);

    private static string IdsOf<T>(IEnumerable<KeyValuePair<string, T>> records) => records.Select(record => record.Key).Joined();

    private static Member MemberOf(int i) => new(
        Email: $"zoë+{i}@example.org",
        Club: s_clubs[i % 3],
        JoinedAt: s_start.AddDays(-i).AddTicks(7),
        Fee: i + 0.10m,
        Level: (Level)(i % 2),
        Method: i % 2 == 0 ? new Card($"00{i}") : new Transfer(long.MaxValue - i),
        Photo: [0, 255, (byte)i],
        Scores: new() { ["a \"b\"\n😀"] = i / 7.0 });
}
