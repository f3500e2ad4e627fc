namespace AspireRedis.Testing.Tests.Support;

/// <summary>A statement of a generated handler or endpoint.</summary>
internal abstract record Statement
{
    private static readonly string[] s_names = ["a", "b", "c", "d"];

    /// <summary>Generates the code of one attempt. Each attempt gets other code, as after a deployment.</summary>
    /// <param name="random">The source of all choices.</param>
    /// <param name="partition">The partition that most writes of all attempts use.</param>
    public static Statement Generate(Random random, int partition)
    {
        Statement[] ending = random.Next(10) switch
        {
            < 4 => [new Crash()],
            < 7 => [new Commit(Partition(), HasChanges: random.Next(4) > 0), Next(depth: 0)],
            < 9 => [new Stall(), new Commit(Partition(), HasChanges: true)],
            _ => [],
        };
        return new Sequence([.. Several(depth: 2), .. ending]);

        int Partition() => random.Next(3) == 0 ? random.Next(Ledger.PartitionKeys.Length) : partition;

        Statement[] Several(int depth) => [.. Enumerable.Range(0, random.Next(1, 4)).Select(_ => Next(depth))];

        Statement FailThenRetry(string name)
            => new Sequence([new Catch(new Named(name, Partition(), Throws: true)), new Named(name, random.Next(2))]);

        Statement Next(int depth) => random.Next(depth == 0 ? 12 : 20) switch
        {
            < 6 => new Named(s_names[random.Next(s_names.Length)], Partition()),
            6 => new Repeatable(Partition()),
            7 => new Catch(new Undeclared(Partition())),
            8 => new Catch(new Commit(Partition(), HasChanges: true)),
            9 => new Stall(),
            10 => FailThenRetry(s_names[random.Next(s_names.Length)]),
            11 => new Crash(),
            < 14 => new Loop([.. random.GetItems(s_names, 3).Distinct()], Partition()),
            < 16 => new Branch(partition, Next(depth - 1), Next(depth - 1)),
            < 19 => new Concurrent(Several(depth - 1)),
            _ => new Catch(new Sequence(Several(depth - 1))),
        };
    }

    private static string Join(IEnumerable<object> parts) => string.Join("; ", parts);

    /// <summary>A named write. If it throws, it does so after it has made its change.</summary>
    public sealed record Named(string Name, int Partition, bool Throws = false) : Statement;

    public sealed record Repeatable(int Partition) : Statement;

    public sealed record Undeclared(int Partition) : Statement;

    public sealed record Commit(int Partition, bool HasChanges) : Statement;

    public sealed record Crash : Statement;

    /// <summary>Pauses the attempt while a duplicate runs from start to end.</summary>
    public sealed record Stall : Statement;

    /// <summary>Chooses by the number of effects so far, so that the same code can take another path in a retry.</summary>
    public sealed record Branch(int Partition, Statement IfEven, Statement IfOdd) : Statement;

    public sealed record Catch(Statement Body) : Statement;

    /// <summary>Makes a named write for each item.</summary>
    public sealed record Loop(string[] Items, int Partition) : Statement
    {
        public override string ToString() => $"Loop in {Partition} [{Join(Items)}]";
    }

    public sealed record Sequence(Statement[] Parts) : Statement
    {
        public override string ToString() => $"[{Join(Parts)}]";
    }

    public sealed record Concurrent(Statement[] Parts) : Statement
    {
        public override string ToString() => $"Concurrent [{Join(Parts)}]";
    }
}
