namespace AspireRedis.Benchmarks.Growth;

/// <summary>The cost of some work.</summary>
/// <param name="Commands">The commands that Redis has run, including those in scripts.</param>
/// <param name="Bytes">The bytes that this process has allocated.</param>
/// <param name="ClientMs">The processor time of this process.</param>
/// <param name="ServerMs">The processor time of Redis.</param>
internal readonly record struct Cost(double Commands, double Bytes, double ClientMs, double ServerMs)
{
    public static Cost operator +(Cost left, Cost right) => Combine(left, right, (a, b) => a + b);

    public static Cost operator -(Cost left, Cost right) => Combine(left, right, (a, b) => a - b);

    public static Cost operator /(Cost cost, int calls) => Combine(cost, cost, (figure, _) => figure / calls);

    public static Cost Min(Cost left, Cost right) => Combine(left, right, Math.Min);

    private static Cost Combine(Cost left, Cost right, Func<double, double, double> combine) => new(
        combine(left.Commands, right.Commands),
        combine(left.Bytes, right.Bytes),
        combine(left.ClientMs, right.ClientMs),
        combine(left.ServerMs, right.ServerMs));
}
