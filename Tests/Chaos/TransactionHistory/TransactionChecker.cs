using AspireRedis.Puppet.Banking;
using AspireRedis.Puppet.Contending;

namespace AspireRedis.Chaos.TransactionHistory;

/// <summary>
/// Compares what the callers saw with the final state. The stream contains the transfers in the order of their commits, so the checker
/// replays it instead of searching for a serial order.
/// </summary>
internal static class TransactionChecker
{
    public static TransactionVerdict Check(IReadOnlyList<HistoryEvent> history, Ledger ledger)
    {
        List<(TransactionRule, string)> violations = [];
        var balances = Enumerable.Repeat(Bank.OpeningBalance, Bank.Accounts).ToArray();
        HashSet<string> states = [Text(balances)];
        foreach (var transfer in ledger.Events.Chunk(2))
        {
            foreach (var booked in transfer)
            {
                Require(booked.Balance == balances[booked.Account] + booked.Amount, TransactionRule.SerialOrder,
                    $"{booked} follows a balance of {balances[booked.Account]}.");
                balances[booked.Account] = booked.Balance;
            }
            states.Add(Text(balances));
        }
        Require(ledger.Balances.SequenceEqual(balances) && balances.Sum() == Bank.Accounts * Bank.OpeningBalance, TransactionRule.Totals,
            $"The balances are {Text(ledger.Balances)}, with a total of {ledger.Balances.Sum()}. The events end with {Text(balances)}.");

        // If a process was killed during a call, the call's last entry is Invoked.
        var calls = history.Where(e => e.Attempt is not null).GroupBy(e => e.Attempt, (_, entries) => entries.Last()).ToList();
        var events = ledger.Events.ToLookup(booked => booked.Transfer, booked => booked.Balance);
        var transfers = calls.FindAll(call => call.Resource == "transfer");
        foreach (var call in transfers)
        {
            var written = events[call.Attempt!].ToList();
            Require(call.Kind switch
            {
                HistoryEventKind.Committed => Text(written) == call.Detail,
                HistoryEventKind.NotCommitted => written.Count == 0,
                _ => written.Count is 0 or 2,
            }, TransactionRule.Outcomes, $"The events have the balances [{Text(written)}] after {call.ToJson()}");
        }
        calls.ForEach(call => Require(call.Kind != HistoryEventKind.Failed, TransactionRule.Outcomes, $"Unexpected {call.Detail}"));

        var audits = calls.FindAll(call => call is { Resource: "audit", Kind: HistoryEventKind.Committed });
        audits.ForEach(audit => Require(
            states.Contains(audit.Detail!), TransactionRule.Reads, $"These balances never existed together: {audit.ToJson()}"));

        foreach (var (account, statement) in ledger.Statements.Index())
        {
            var amounts = ledger.Events.Where(booked => booked.Account == account).Select(booked => booked.Amount).ToList();
            Require(statement == new Statement(amounts.Count, amounts.Sum()), TransactionRule.Handlers,
                $"Account {account} has {statement}, but {amounts.Count} events with a sum of {amounts.Sum()}.");
        }
        Require(history.Count(e => e.Kind == HistoryEventKind.Complete) == history.Count(e => e.Kind == HistoryEventKind.Settled),
            TransactionRule.Progress, "A process committed nothing after Redis had recovered.");

        var (committed, refused) = (Count(HistoryEventKind.Committed), Count(HistoryEventKind.NotCommitted));
        return new TransactionVerdict(violations, committed, audits.Count, refused, transfers.Count - committed - refused,
            Lost: transfers.Count(call => call.Kind == HistoryEventKind.NotDurable && !events.Contains(call.Attempt!)));

        int Count(HistoryEventKind outcome) => transfers.Count(call => call.Kind == outcome);

        void Require(bool holds, TransactionRule rule, string otherwise)
        {
            if (!holds)
            {
                violations.Add((rule, otherwise));
            }
        }
    }

    private static string Text(IEnumerable<long> balances) => string.Join(' ', balances);
}
