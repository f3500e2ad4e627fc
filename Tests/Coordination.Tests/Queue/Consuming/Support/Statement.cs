namespace AspireRedis.Coordination.Tests.Support;

/// <summary>A statement of a generated handler or endpoint.</summary>
internal abstract record Statement
{
    /// <summary>Generates the code of one attempt. Each attempt gets other code, as after a deployment.</summary>
    /// <param name="random">The source of all choices.</param>
    /// <param name="partition">The declared partition. Some commits use the other one by mistake.</param>
    public static Statement Generate(Random random, int partition)
    {
        Statement[] ending = random.Next(10) switch
        {
            < 2 => [new Crash()],
            < 4 => [new Catch(AnyCommit()), Next(depth: 0)],
            < 7 => [AnyCommit(), Next(depth: 0)],
            < 9 => [new Stall(), AnyCommit()],
            _ => [],
        };
        return new Sequence([.. Several(depth: 2), .. ending]);

        int Partition() => random.Next(4) == 0 ? random.Next(Ledger.PartitionKeys.Length) : partition;

        Commit AnyCommit() => new(Partition(), HasChanges: random.Next(4) > 0, Throws: random.Next(5) == 0);

        Statement[] Several(int depth) => [.. Enumerable.Range(0, random.Next(1, 3)).Select(_ => Next(depth))];

        Statement Next(int depth) => random.Next(depth == 0 ? 9 : 14) switch
        {
            < 3 => new Repeatable(Partition()),
            < 5 => new Catch(new Undeclared(Partition())),
            < 7 => new Catch(AnyCommit()),
            7 => new Stall(),
            8 => new Crash(),
            < 11 => new Branch(partition, Next(depth - 1), Next(depth - 1)),
            < 13 => new Concurrent([Next(depth - 1), Next(depth - 1)]),
            _ => new Catch(new Sequence(Several(depth - 1))),
        };
    }

    private static string Join(IEnumerable<object> parts) => string.Join("; ", parts);

    public sealed record Repeatable(int Partition) : Statement;

    public sealed record Undeclared(int Partition) : Statement;

    /// <summary>A final commit. If its function throws, it does so after it has made its change.</summary>
    public sealed record Commit(int Partition, bool HasChanges, bool Throws) : Statement;

    public sealed record Crash : Statement;

    /// <summary>Pauses the attempt while a duplicate runs from start to end.</summary>
    public sealed record Stall : Statement;

    /// <summary>Chooses by the number of effects so far, so that the same code can take another path in a retry.</summary>
    public sealed record Branch(int Partition, Statement IfEven, Statement IfOdd) : Statement;

    public sealed record Catch(Statement Body) : Statement;

    public sealed record Sequence(Statement[] Parts) : Statement
    {
        public override string ToString() => $"[{Join(Parts)}]";
    }

    public sealed record Concurrent(Statement[] Parts) : Statement
    {
        public override string ToString() => $"Concurrent [{Join(Parts)}]";
    }
}
