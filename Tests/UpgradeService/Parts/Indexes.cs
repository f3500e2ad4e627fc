namespace AspireRedis.UpgradeService.Parts;

/// <summary>All indexes and their queries. Replacing their strings with typed values is a manual upgrade step of 0.4.0.</summary>
internal static class Indexes
{
#if STRING_INDEXES
    public static RecordBuilder<Member> WithIndexes(this RecordBuilder<Member> record) => record
        .Unique("email", member => member.Email)
        .Index("by-club", member => member.Club, orderBy: member => member.JoinedAt)
        .OrderedIndex("by-fee", member => member.Fee);

    public static RecordBuilder<Voucher> WithIndexes(this RecordBuilder<Voucher> record)
        => record.Unique("code", voucher => voucher.Code).OrderedIndex("all");

    public static RecordBuilder<Account> WithIndexes(this RecordBuilder<Account> record) => record
        .UniquePerPartitionKey("iban", account => account.Iban)
        .Index("by-tenant", account => account.Tenant, orderBy: account => account.Balance);

    public static RecordBuilder<WalletRow> WithIndexes(this RecordBuilder<WalletRow> record) => record.OrderedIndex("all");

    public static Task<KeyValuePair<string, Member>?> FindMemberAsync(string email) => Store.FindAsync<Member>("email", email);

    public static Task<KeyValuePair<string, Account>?> FindAccountAsync(string tenant, string iban)
        => Store.FindAsync<Account>("iban", iban, partitionKey: tenant);

    public static Task<Page<KeyValuePair<string, Member>>> ListClubAsync(string club) => Store.ListAsync<Member>("by-club", club);

    public static Task<Page<KeyValuePair<string, Member>>> ListByFeeAsync(int count, string? cursor = null)
        => Store.ListAsync<Member>("by-fee", cursor: cursor, count: count);

    public static Task<Page<KeyValuePair<string, Voucher>>> ListVouchersAsync() => Store.ListAsync<Voucher>("all");

    public static Task<Page<KeyValuePair<string, Account>>> ListAccountsAsync(string tenant) => Store.ListAsync<Account>("by-tenant", tenant);

    public static Task<Page<KeyValuePair<string, WalletRow>>> ListWalletRowsAsync() => Store.ListAsync<WalletRow>("all");
#else
    private static readonly UniqueIndex<Member, string> s_email = new("email", member => member.Email);
    private static readonly RecordIndex<Member, string, DateTimeOffset> s_byClub = new("by-club", member => member.Club, member => member.JoinedAt);
    private static readonly OrderedIndex<Member, decimal> s_byFee = new("by-fee", member => member.Fee);
    private static readonly UniqueIndex<Voucher, string> s_code = new("code", voucher => voucher.Code);
    private static readonly OrderedIndex<Voucher> s_vouchers = new("all");
    private static readonly UniquePerPartitionKeyIndex<Account, string> s_iban = new("iban", account => account.Iban);
    private static readonly RecordIndex<Account, string, int> s_byTenant = new("by-tenant", account => account.Tenant, account => account.Balance);
    private static readonly OrderedIndex<WalletRow> s_walletRows = new("all");

    public static RecordBuilder<Member> WithIndexes(this RecordBuilder<Member> record)
        => record.Index(s_email).Index(s_byClub).Index(s_byFee);

    public static RecordBuilder<Voucher> WithIndexes(this RecordBuilder<Voucher> record) => record.Index(s_code).Index(s_vouchers);

    public static RecordBuilder<Account> WithIndexes(this RecordBuilder<Account> record) => record.Index(s_iban).Index(s_byTenant);

    public static RecordBuilder<WalletRow> WithIndexes(this RecordBuilder<WalletRow> record) => record.Index(s_walletRows);

    public static Task<KeyValuePair<string, Member>?> FindMemberAsync(string email) => Store.FindAsync(s_email, email);

    public static Task<KeyValuePair<string, Account>?> FindAccountAsync(string tenant, string iban)
        => Store.FindAsync(s_iban, iban, partitionKey: tenant);

    public static Task<Page<KeyValuePair<string, Member>>> ListClubAsync(string club) => Store.Query(s_byClub, club).ToPageAsync();

    public static Task<Page<KeyValuePair<string, Member>>> ListByFeeAsync(int count, string? cursor = null)
        => Store.Query(s_byFee).ToPageAsync(count, cursor);

    public static Task<Page<KeyValuePair<string, Voucher>>> ListVouchersAsync() => Store.Query(s_vouchers).ToPageAsync();

    public static Task<Page<KeyValuePair<string, Account>>> ListAccountsAsync(string tenant)
        => Store.Query(s_byTenant, tenant).ToPageAsync();

    public static Task<Page<KeyValuePair<string, WalletRow>>> ListWalletRowsAsync() => Store.Query(s_walletRows).ToPageAsync();
#endif
}
