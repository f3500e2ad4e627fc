using AspireRedis.Chaos.TransactionHistory;
using AspireRedis.Puppet.Banking;
using AspireRedis.Puppet.Contending;

namespace AspireRedis.Chaos.Tests.TransactionHistory;

/// <summary>Tests the rules that no <see cref="StorageDefect"/> is certain to break.</summary>
public sealed class TransactionCheckerTests
{
    [Theory]
    [InlineData(HistoryEventKind.Committed, 1, 1, "")]
    [InlineData(HistoryEventKind.Committed, 0, 0, "Outcomes")]
    [InlineData(HistoryEventKind.Committed, 2, 2, "Outcomes")]
    [InlineData(HistoryEventKind.NotCommitted, 0, 0, "")]
    [InlineData(HistoryEventKind.NotCommitted, 1, 1, "Outcomes")]
    [InlineData(HistoryEventKind.WriteUnknown, 0, 0, "")]
    [InlineData(HistoryEventKind.WriteUnknown, 1, 1, "")]
    [InlineData(HistoryEventKind.WriteUnknown, 2, 2, "Outcomes")]
    [InlineData(HistoryEventKind.Failed, 0, 0, "Outcomes")]
    [InlineData(HistoryEventKind.Committed, 1, 0, "Handlers")]
    [InlineData(HistoryEventKind.Committed, 1, 2, "Handlers")]
    public void Checker_verifies_that_reported_transaction_outcomes_match_the_stored_data(
        HistoryEventKind outcome, int commits, int handled, string broken)
    {
        var ledger = new Ledger(
            [.. Enumerable.Range(1, commits).SelectMany(n => new Booked[] { new("t", 0, -1, 1000 - n), new("t", 1, 1, 1000 + n) })],
            [1000 - commits, 1000 + commits, .. Enumerable.Repeat(1000L, Bank.Accounts - 2)],
            [new(handled, -handled), new(handled, handled)]);

        var verdict = TransactionChecker.Check([new(0, outcome) { Attempt = "t", Resource = "transfer", Detail = "999 1001" }], ledger);

        Assert.Equal(broken, string.Join(' ', verdict.Violations.Select(violation => violation.Rule).Distinct()));
    }
}
