using System.Collections.Concurrent;

namespace AspireRedis.Coordination.Tests.Support;

[RedisName("requested")]
public sealed record Requested(int Seed, string PartitionKey);

/// <summary>The numbers of the calls of one scenario that have taken effect in one partition.</summary>
[RedisName("ledger")]
internal sealed record Ledger(int[] Calls)
{
    public static Partitions Partitions { get; } = new("ledgers", 16);

    /// <summary>Gets keys of two different partitions.</summary>
    public static string[] PartitionKeys { get; } = ["left", "right"];
}

internal enum CallKind { Commit, Repeatable, Undeclared }

/// <summary>One write that a generated program has tried. All times come from the scenario's counter.</summary>
/// <param name="Number">The value of the counter when the call started. It is unique, so the call also writes it as its id.</param>
/// <param name="Attempt">The attempt that made the call.</param>
/// <param name="Kind">The kind of write.</param>
/// <param name="Partition">The position in <see cref="Ledger.PartitionKeys"/>.</param>
/// <param name="HasChanges">false if the function only reads.</param>
internal sealed record Call(int Number, int Attempt, CallKind Kind, int Partition, bool HasChanges)
{
    public int EndedAt { get; set; }

    /// <summary>Gets or sets whether the write was applied; null if the call threw or does not report this.</summary>
    public bool? IsApplied { get; set; }

    public string? Failure { get; set; }
}

/// <summary>One event or request, with the programs of its attempts and the history of their calls. Safe for concurrent use.</summary>
internal sealed class Scenario
{
    private readonly Statement[] _programs;
    private int _time;
    private int _started;
    private int _ended;
    private int _stalledAttempt;

    public Scenario(int seed)
    {
        Seed = seed;
        var random = new Random(seed);
        Partition = random.Next(Ledger.PartitionKeys.Length);
        _programs = [.. Enumerable.Range(0, 4).Select(_ => Statement.Generate(random, Partition))];
    }

    public int Seed { get; }

    /// <summary>Gets the declared partition of the final commit, as a position in <see cref="Ledger.PartitionKeys"/>.</summary>
    public int Partition { get; }

    public string PartitionKey => Ledger.PartitionKeys[Partition];

    public ConcurrentQueue<Call> Calls { get; } = [];

    /// <summary>Gets the bodies of the responses that the client has received, except those that ask for a retry.</summary>
    public ConcurrentQueue<string> Responses { get; } = [];

    /// <summary>Gets the numbers of the attempts that have returned without an exception.</summary>
    public ConcurrentQueue<int> Returns { get; } = [];

    /// <summary>Gets the number of the attempt that another one has overtaken; 0 if there is none.</summary>
    public int StalledAttempt => Volatile.Read(ref _stalledAttempt);

    public int EndedAttempts => Volatile.Read(ref _ended);

    public int Now() => Interlocked.Increment(ref _time);

    public string LedgerOf(int partition) => $"{Ledger.PartitionKeys[partition]}/{Seed}";

    public override string ToString() => $"Seed {Seed}\n{string.Join<Statement>('\n', _programs)}\n{string.Join('\n', Calls)}";

    /// <summary>Runs the next program. After the last one, attempts do nothing and succeed.</summary>
    public async Task RunAsync(IRedisStore store, IAttempt attempt)
    {
        var number = Interlocked.Increment(ref _started);
        try
        {
            await RunAsync(_programs.ElementAtOrDefault(number - 1));
            Returns.Enqueue(number);
        }
        finally
        {
            Interlocked.Increment(ref _ended);
        }

        Task RunAsync(Statement? statement) => statement switch
        {
            Statement.Commit commit => CallAsync(CallKind.Commit, commit.Partition, commit.HasChanges, commit.Throws),
            Statement.Repeatable write => CallAsync(CallKind.Repeatable, write.Partition),
            Statement.Undeclared write => CallAsync(CallKind.Undeclared, write.Partition),
            Statement.Crash => Task.FromException(new CrashException()),
            Statement.Stall => Interlocked.CompareExchange(ref _stalledAttempt, number, 0) != 0
                ? Task.CompletedTask
                : attempt.RunDuplicateAsync(),
            Statement.Branch branch => BranchAsync(branch),
            Statement.Catch guarded => Record.ExceptionAsync(() => RunAsync(guarded.Body)).AsTask(),
            Statement.Sequence sequence => RunInOrderAsync(sequence.Parts),
            Statement.Concurrent concurrent => Task.WhenAll(concurrent.Parts.Select(RunAsync)),
            _ => Task.CompletedTask,
        };

        async Task RunInOrderAsync(IEnumerable<Statement> statements)
        {
            foreach (var statement in statements)
            {
                await RunAsync(statement);
            }
        }

        async Task BranchAsync(Statement.Branch branch)
        {
            var ledger = await store.TransactAsync(tx => tx.GetAsync<Ledger>(LedgerOf(branch.Partition)));
            await RunAsync(int.IsEvenInteger(ledger?.Calls.Length ?? 0) ? branch.IfEven : branch.IfOdd);
        }

        async Task CallAsync(CallKind kind, int partition, bool hasChanges = true, bool throws = false)
        {
            var call = new Call(Now(), number, kind, partition, hasChanges);
            Calls.Enqueue(call);
            try
            {
                call.IsApplied = await SendAsync(call, async tx =>
                {
                    var earlier = await tx.GetAsync<Ledger>(LedgerOf(partition));
                    if (hasChanges)
                    {
                        tx.Set(LedgerOf(partition), new Ledger([.. earlier?.Calls ?? [], call.Number]));
                    }
                    return throws ? throw new CrashException() : $"{call.Number}";
                });
            }
            catch (Exception e)
            {
                call.Failure = e.GetType().Name;
                throw;
            }
            finally
            {
                call.EndedAt = Now();
            }
        }

        async Task<bool?> SendAsync(Call call, Func<IRedisTransaction, Task<string>> function)
        {
            if (call.Kind == CallKind.Commit)
            {
                return await attempt.CommitAsync(function);
            }
            await store.TransactAsync(function, new() { IsRepeatable = call.Kind == CallKind.Repeatable });
            return true;
        }
    }
}

/// <summary>The operations that differ between a handler, a job and an endpoint.</summary>
internal interface IAttempt
{
    Task<bool?> CommitAsync(Func<IRedisTransaction, Task<string>> function);

    Task RunDuplicateAsync();
}

internal sealed class CrashException : Exception;
