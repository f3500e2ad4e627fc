using AspireRedis.Chaos.Checking;

namespace AspireRedis.Chaos.Tests;

/// <summary>Tests the checker. Each test starts with data from a run without violations, and changes one detail.</summary>
public sealed class CheckerTests
{
    private static readonly Line s_chair = new("chair", 1);
    private static readonly Line s_tables = new("table", 2);

    // Anna's and Carl's orders were confirmed. Bert's payment was declined, Dora's order was rejected, and the outcome of Emil's order is
    // unknown.
    private static readonly Observations s_good = new(
        [
            new("anna", "anna@example.org", [s_chair], Payable: true, ["a", "a"], Refused: false),
            new("bert", "bert@example.org", [s_tables], Payable: false, ["b"], Refused: false),
            new("carl", "carl@example.org", [s_chair, s_tables], Payable: true, ["c"], Refused: false),
            new("dora", "dora@example.org", [s_chair], Payable: true, [], Refused: true),
            new("emil", "emil@example.org", [s_tables], Payable: true, [], Refused: false),
        ],
        [
            new("a", "anna", "confirmed", [s_chair]),
            new("b", "bert", "rejected", [s_tables]),
            new("c", "carl", "confirmed", [s_chair, s_tables]),
        ],
        [new("chair", 2, 0, 2), new("table", 9, 7, 2)],
        [new("chair", "a", 1), new("chair", "c", 1), new("table", "c", 2)],
        [
            new("a-confirmed@shop", "a", "anna@example.org", Confirms: true),
            new("a-confirmed@shop", "a", "anna@example.org", Confirms: true),
            new("b-rejected@shop", "b", "bert@example.org", Confirms: false),
            new("c-confirmed@shop", "c", "carl@example.org", Confirms: true),
        ]);

    [Fact]
    public void Checker_reports_no_violation_for_a_correct_run() => Assert.Empty(Checker.Check(s_good));

    [Fact]
    public void Checker_accepts_a_stored_order_whose_outcome_was_unknown_to_the_client()
        => Assert.Empty(Checker.Check(s_good with
        {
            Orders = [.. s_good.Orders, new("e", "emil", "confirmed", [s_tables])],
            Products = [s_good.Products[0], new("table", 9, 5, 4)],
            Held = [.. s_good.Held, new("table", "e", 2)],
            Mails = [.. s_good.Mails, new("e-confirmed@shop", "e", "emil@example.org", Confirms: true)],
        }));

    [Fact]
    public void Checker_detects_a_lost_acknowledged_order_with_its_items_and_email()
        => AssertKinds(s_good with { Orders = [.. s_good.Orders.Where(o => o.OrderId != "a")] },
            ViolationKind.LostOrder, ViolationKind.StockNotConserved, ViolationKind.SalesMiscounted, ViolationKind.ItemsNotGivenBack,
            ViolationKind.FalseMail);

    [Fact]
    public void Checker_detects_two_orders_for_one_idempotency_key()
    {
        AssertKinds(WithPurchase("anna", p => p with { Acknowledged = ["a", "z"] }), ViolationKind.LostOrder,
            ViolationKind.TwoOrdersForOneKey);
        AssertKinds(s_good with { Orders = [.. s_good.Orders, new("z", "bert", "rejected", [s_tables])],
            Mails = [.. s_good.Mails, new("z-rejected@shop", "z", "bert@example.org", false)] },
            ViolationKind.TwoOrdersForOneKey);
    }

    [Fact]
    public void Checker_detects_a_stored_order_for_a_rejected_request()
        => AssertKinds(WithPurchase("anna", p => p with { Refused = true }), ViolationKind.RefusedButOrdered);

    [Fact]
    public void Checker_detects_an_order_with_the_wrong_items()
        => AssertKinds(WithPurchase("anna", p => p with { Lines = [s_tables] }), ViolationKind.WrongOrder);

    [Fact]
    public void Checker_detects_an_order_that_is_never_paid()
        => AssertKinds(WithOrder("c", o => o with { Status = "placed" }), ViolationKind.UnsettledOrder, ViolationKind.FalseMail);

    [Fact]
    public void Checker_detects_an_order_that_is_confirmed_without_payment()
        => AssertKinds(WithPurchase("carl", p => p with { Payable = false }), ViolationKind.WrongOutcome);

    [Theory]
    [InlineData(6)]
    [InlineData(8)]
    public void Checker_detects_missing_or_surplus_stock(int left)
        => AssertKinds(s_good with { Products = [s_good.Products[0], s_good.Products[1] with { Left = left }] },
        ViolationKind.StockNotConserved);

    [Fact]
    public void Checker_detects_overselling()
        => AssertKinds(s_good with { Products = [s_good.Products[0] with { Initial = 1 }, s_good.Products[1]] }, ViolationKind.Oversold,
        ViolationKind.StockNotConserved);

    [Fact]
    public void Checker_detects_a_missing_product()
        => AssertKinds(s_good with { Products = [s_good.Products[0], s_good.Products[1] with { Left = null }] }, ViolationKind.LostProduct);

    [Fact]
    public void Checker_detects_a_sale_that_is_counted_twice()
        => AssertKinds(s_good with { Products = [s_good.Products[0] with { Counted = 3 }, s_good.Products[1]] },
        ViolationKind.SalesMiscounted);

    [Fact]
    public void Checker_detects_reserved_items_without_an_order()
        => AssertKinds(s_good with { Held = [.. s_good.Held, new("table", "b", 2)] }, ViolationKind.ItemsNotGivenBack);

    [Theory]
    [InlineData(2, 0)]
    [InlineData(0, 2)]
    public void Checker_detects_paid_items_that_still_count_as_reserved_or_unpaid(int reserved, int unpaid)
        => AssertKinds(s_good with { Products = [s_good.Products[0], s_good.Products[1] with { Reserved = reserved, Unpaid = unpaid }] },
        ViolationKind.ItemsStillReserved);

    [Fact]
    public void Checker_detects_a_missing_email()
        => AssertKinds(s_good with { Mails = [.. s_good.Mails.Where(m => m.OrderId != "b")] }, ViolationKind.MissingMail);

    [Fact]
    public void Checker_detects_an_email_with_the_wrong_content()
    {
        AssertKinds(WithMail(new("b-confirmed@shop", "b", "bert@example.org", Confirms: true)), ViolationKind.FalseMail,
            ViolationKind.DuplicateMail);
        AssertKinds(WithMail(new("x-confirmed@shop", "x", "anna@example.org", Confirms: true)), ViolationKind.FalseMail);
        AssertKinds(WithMail(new("a-confirmed@shop", "a", "bert@example.org", Confirms: true)), ViolationKind.FalseMail);
    }

    [Fact]
    public void Checker_detects_a_duplicate_email_unless_it_has_the_same_message_id()
        => AssertKinds(WithMail(new("other@shop", "a", "anna@example.org", Confirms: true)), ViolationKind.DuplicateMail);

    [Theory]
    [InlineData(new long[] { 1, 2, 3 }, 3, false)]
    [InlineData(new long[] { 1, 2, 3 }, 4, false)]
    [InlineData(new long[] { 1, 2, 3 }, 2, true)]
    [InlineData(new long[] { 1, 2, 1, 2, 3 }, 3, true)]
    public void Checker_detects_a_counter_that_went_back_even_if_it_has_caught_up(long[] acknowledged, long stored, bool wentBack)
        => AssertKinds(s_good with { Counters = [new("0/a", acknowledged, stored)] }, wentBack ? [ViolationKind.CounterWentBack] : []);

    private static Observations WithPurchase(string user, Func<Purchase, Purchase> change)
        => s_good with { Purchases = [.. s_good.Purchases.Select(p => p.UserId == user ? change(p) : p)] };

    private static Observations WithOrder(string id, Func<StoredOrder, StoredOrder> change)
        => s_good with { Orders = [.. s_good.Orders.Select(o => o.OrderId == id ? change(o) : o)] };

    private static Observations WithMail(SentMail mail) => s_good with { Mails = [.. s_good.Mails, mail] };

    private static void AssertKinds(Observations seen, params ViolationKind[] kinds)
        => Assert.Equal(kinds.Order(), Checker.Check(seen).Select(v => v.Kind).Distinct().Order());
}
