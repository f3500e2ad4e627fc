namespace AspireRedis.Coordination.Tests.Features.Releases.Shapes.Support;

/// <summary>A row of the table in docs/guides/releases.md.</summary>
/// <param name="Name">The name of the change, and of its stored values.</param>
/// <param name="Old">The class before the change.</param>
/// <param name="New">The class that is admitted: the changed one, or else the changed one with its remedy.</param>
public sealed record ClassChange(string Name, Code Old, Code New)
{
    private const string Version = "keep the old class under another name";

    /// <summary>Gets the changed class if it is refused; otherwise, null.</summary>
    public Code? Refused { get; init; }

    /// <summary>Gets a part of the remedy that the refusal prints.</summary>
    public string? Remedy { get; init; }

    /// <summary>Gets a value that only the new class allows; null if there is none.</summary>
    public Code? Unknown { get; init; }

    /// <summary>Gets the meaning that old code finds in the new value.</summary>
    public string NewInOld
    {
        get => field ?? New.Meaning;
        init;
    }

    public static IEnumerable<ClassChange> All => Enum.GetValues<Place>().SelectMany(place => List().Select(change => change.At(place)));

    private static IEnumerable<ClassChange> List() => [.. ListOfProperties(), .. ListOfMembers()];

    private static IEnumerable<ClassChange> ListOfProperties()
    {
        yield return new("add", Code.Of(new Plain<Add, int>(7)), Code.Of(new WithDefault<Add>(8, "toys"))) { NewInOld = "8" };
        yield return new("add-required", Code.Of(new Plain<Require, int>(7)), Code.Of(new WithDefault<Require>(8, "toys")))
        {
            Refused = Code.Of(new WithoutDefault<Require>(8, "toys")),
            Remedy = "Give a new property a default",
            NewInOld = "8",
        };
        yield return new("rename", Code.Of(new Plain<Rename, int>(7)), Code.Of(new RenamedWithName(8)))
        {
            Refused = Code.Of(new Renamed(8)),
            Remedy = "If you have renamed it, add [JsonPropertyName(\"amount\")]",
        };
        yield return new("rename-optional", Code.Of(new Discounted(10, 3)), Code.Of(new RebatedWithName(10, 2)))
        {
            Refused = Code.Of(new Rebated(10, 2)),
            Remedy = "If you have renamed it, add [JsonPropertyName(\"discount\")]",
        };
        yield return WithVersion("remove", new WithDefault<Remove>(7), new Plain<Remove, int>(8), old => new(old.Amount));
        yield return WithMoreValues("widen", new Plain<Widen, int>(7), new Plain<Widen, long>(8), new(long.MaxValue));
        yield return WithMoreValues("widen-to-decimal", new Plain<Divide, int>(7), new Plain<Divide, decimal>(8), new(8.5m));
        yield return WithVersion("narrow", new Plain<Narrow, long>(7), new Plain<Narrow, int>(8), old => new((int)old.Amount));
        yield return WithVersion("retype", new Plain<Retype, int>(7), new Plain<Retype, string>("8"), old => new($"{old.Amount}"));
        yield return WithMoreValues("make-nullable", new Plain<Allow, int>(7), new Plain<Allow, int?>(8), new(Amount: null));
        yield return WithMoreValues("make-text-nullable", new Noted<Allow>("7"), new MaybeNoted<Allow>("8"), new(Note: null));
        yield return WithVersion("forbid-null", new MaybeNoted<Narrow>("7"), new Noted<Narrow>("8"), old => new(old.Note ?? ""));
        yield return WithVersion(
            "make-required", new WithDefault<Narrow>(7), new WithoutDefault<Narrow>(8, "toys"), old => new(old.Amount, old.Category));
    }

    private static IEnumerable<ClassChange> ListOfMembers()
    {
        yield return WithMoreValues(
            "add-member", new WithStatus<Add, Status>(Status.Open), new WithStatus<Add, MoreStatus>(MoreStatus.Paid), new(MoreStatus.Refunded));
        yield return new(
            "rename-member",
            Code.Of(new WithStatus<Rename, Status>(Status.Open)),
            Code.Of(new WithStatus<Rename, RenamedStatusWithName>(RenamedStatusWithName.Unpaid)))
        {
            Refused = Code.Of(new WithStatus<Rename, RenamedStatus>(RenamedStatus.Unpaid)),
            Remedy = "If you have renamed it, add [JsonStringEnumMemberName(\"Open\")]",
        };
        yield return WithVersion(
            "remove-member",
            new WithStatus<Remove, Status>(Status.Open),
            new WithStatus<Remove, LessStatus>(LessStatus.Open),
            old => new((LessStatus)old.Status));

        yield return WithMoreValues<Payment<Add>, MorePayment>(
            "add-derived", new CardPayment<Add>(7), new MorePayment.Cash(8), new MorePayment.Voucher(9));
        yield return new(
            "rename-derived",
            Code.Of<Payment<Rename>>(new CardPayment<Rename>(7)),
            Code.Of<RenamedPaymentWithName>(new RenamedPaymentWithName.CreditCard(8)))
        {
            Refused = Code.Of<RenamedPayment>(new RenamedPayment.CreditCard(8)),
            Remedy = "the name \"card\" in [JsonDerivedType]",
        };
        yield return WithVersion<Payment<Remove>, LessPayment>(
            "remove-derived", new CashPayment<Remove>(7), new LessPayment.Card(8), old => new LessPayment.Card(old.Amount));

        yield return WithMoreValues(
            "add-case", new WithMail<Add, Mail>(new Parcel(7)), new WithMail<Add, MoreMail>(new Letter(8)), new(new Pallet(9)));
        yield return new(
            "rename-case",
            Code.Of(new WithMail<Rename, Mail>(new Parcel(7))),
            Code.Of(new WithMail<Rename, RenamedMailWithName>(new PackageWithName(8))))
        {
            Refused = Code.Of(new WithMail<Rename, RenamedMail>(new Package(8))),
            Remedy = "If you have renamed it, restore [RedisName(\"parcel\")]",
        };
        yield return WithVersion(
            "remove-case",
            new WithMail<Remove, Mail>(new Letter(7)),
            new WithMail<Remove, LessMail>(new Parcel(8)),
            old => new(new Parcel(((Letter)old.Mail.Value!).Grams)));
    }

    private static ClassChange WithMoreValues<TOld, TNew>(string name, TOld old, TNew known, TNew unknown)
        where TOld : class, IValue
        where TNew : class, IValue
        => new(name, Code.Of(old), Code.Of(known)) { Unknown = Code.Of(unknown) };

    private static ClassChange WithVersion<TOld, TNew>(string name, TOld old, TNew changed, Func<TOld, TNew> upcast)
        where TOld : class, IValue
        where TNew : class, IValue
        => new(name, Code.Of(old), Code.Of(changed, upcast)) { Refused = Code.Of(changed), Remedy = Version };

    private ClassChange At(Place place) => this with
    {
        Name = $"{Name}-{place}".ToLowerInvariant(),
        Old = Old.At(place),
        New = New.At(place),
        Refused = Refused?.At(place),
        Unknown = Unknown?.At(place),
    };

    public sealed class Add;

    public sealed class Require;

    public sealed class Rename;

    public sealed class Remove;

    public sealed class Widen;

    public sealed class Divide;

    public sealed class Narrow;

    public sealed class Retype;

    public sealed class Allow;
}
