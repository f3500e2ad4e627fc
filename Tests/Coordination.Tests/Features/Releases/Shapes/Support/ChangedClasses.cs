using System.Text.Json.Serialization;

namespace AspireRedis.Coordination.Tests.Features.Releases.Shapes.Support;

// A class has one name in a service. The type parameter TChange gives each row of the table a class of its own.

/// <summary>A stored value. All its classes describe the same facts with the same text.</summary>
public interface IValue
{
    string Meaning { get; }
}

public sealed record Nested<T>(string Note, T Part) : IValue
    where T : IValue
{
    public string Meaning => Part.Meaning;
}

public sealed record Listed<T>(List<T> Parts) : IValue
    where T : IValue
{
    public string Meaning => Parts.Select(part => part.Meaning).Distinct().Single();
}

public sealed record Plain<TChange, TAmount>(TAmount Amount) : IValue
{
    public string Meaning => FormattableString.Invariant($"{Amount}");
}

public sealed record WithDefault<TChange>(int Amount, string Category = "") : IValue
{
    public string Meaning => $"{Amount}{Category}";
}

public sealed record WithoutDefault<TChange>(int Amount, string Category) : IValue
{
    public string Meaning => $"{Amount}{Category}";
}

[RedisName("amount")]
public sealed record Renamed(int Euros) : IValue
{
    public string Meaning => $"{Euros}";
}

public sealed record RenamedWithName([property: JsonPropertyName("amount")] int Euros) : IValue
{
    public string Meaning => $"{Euros}";
}

[RedisName("amount")]
public sealed record Discounted(int Amount, int Discount = 0) : IValue
{
    public string Meaning => $"{Amount - Discount}";
}

[RedisName("amount")]
public sealed record Rebated(int Amount, int Rebate = 0) : IValue
{
    public string Meaning => $"{Amount - Rebate}";
}

public sealed record RebatedWithName(int Amount, [property: JsonPropertyName("discount")] int Rebate = 0) : IValue
{
    public string Meaning => $"{Amount - Rebate}";
}

public sealed record Noted<TChange>(string Note) : IValue
{
    public string Meaning => $"{Note}";
}

public sealed record MaybeNoted<TChange>(string? Note) : IValue
{
    public string Meaning => $"{Note}";
}

public enum Status
{
    Open = 7,
    Paid = 8,
}

public enum MoreStatus
{
    Open = 7,
    Paid = 8,
    Refunded = 9,
}

public enum RenamedStatus
{
    Unpaid = 7,
    Paid = 8,
}

public enum RenamedStatusWithName
{
    [JsonStringEnumMemberName("Open")]
    Unpaid = 7,
    Paid = 8,
}

public enum LessStatus
{
    Open = 7,
}

public sealed record WithStatus<TChange, TStatus>(TStatus Status) : IValue
    where TStatus : struct, Enum
{
    public string Meaning => Status.ToString("D");
}

[RedisName("payment")]
public closed record Payment<TChange>(int Amount) : IValue
{
    public string Meaning => $"{Amount}";
}

[RedisName("card")]
public sealed record CardPayment<TChange>(int Amount) : Payment<TChange>(Amount);

[RedisName("cash")]
public sealed record CashPayment<TChange>(int Amount) : Payment<TChange>(Amount);

[JsonDerivedType(typeof(Card), "card")]
[JsonDerivedType(typeof(Cash), "cash")]
[JsonDerivedType(typeof(Voucher), "voucher")]
public abstract record MorePayment(int Amount) : IValue
{
    public string Meaning => $"{Amount}";

    public sealed record Card(int Amount) : MorePayment(Amount);

    public sealed record Cash(int Amount) : MorePayment(Amount);

    public sealed record Voucher(int Amount) : MorePayment(Amount);
}

[JsonDerivedType(typeof(CreditCard), "credit-card")]
[JsonDerivedType(typeof(Cash), "cash")]
public abstract record RenamedPayment(int Amount) : IValue
{
    public string Meaning => $"{Amount}";

    public sealed record CreditCard(int Amount) : RenamedPayment(Amount);

    public sealed record Cash(int Amount) : RenamedPayment(Amount);
}

[JsonDerivedType(typeof(CreditCard), "card")]
[JsonDerivedType(typeof(Cash), "cash")]
public abstract record RenamedPaymentWithName(int Amount) : IValue
{
    public string Meaning => $"{Amount}";

    public sealed record CreditCard(int Amount) : RenamedPaymentWithName(Amount);

    public sealed record Cash(int Amount) : RenamedPaymentWithName(Amount);
}

[JsonDerivedType(typeof(Card), "card")]
public abstract record LessPayment(int Amount) : IValue
{
    public string Meaning => $"{Amount}";

    public sealed record Card(int Amount) : LessPayment(Amount);
}

[RedisName("parcel")]
public sealed record Parcel(int Grams);

[RedisName("parcel")]
public sealed record PackageWithName(int Grams);

[RedisName("package")]
public sealed record Package(int Grams);

[RedisName("letter")]
public sealed record Letter(int Grams);

[RedisName("pallet")]
public sealed record Pallet(int Grams);

public union Mail(Parcel, Letter);

public union MoreMail(Parcel, Letter, Pallet);

public union RenamedMail(Package, Letter);

public union RenamedMailWithName(PackageWithName, Letter);

public union LessMail(Parcel);

public sealed record WithMail<TChange, TMail>(TMail Mail) : IValue
    where TMail : struct
{
    public string Meaning => $"{((dynamic)Union.Of(typeof(TMail))!.Unwrap(Mail)!).Grams}";
}
