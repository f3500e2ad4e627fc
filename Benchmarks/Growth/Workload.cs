namespace AspireRedis.Benchmarks.Growth;

/// <summary>The interface through which a user calls a feature.</summary>
internal enum Via
{
    Redis,
    Memory,
    Http,
    Page,
    Tool,
}

/// <summary>One feature, called through one interface.</summary>
/// <param name="Name">The feature, the work and the interface, such as <c>lists.page.memory</c>.</param>
/// <param name="Via">The interface.</param>
/// <param name="Size">The usual size.</param>
/// <param name="Unit">The things that the size counts.</param>
/// <param name="MaxRatio">The highest acceptable ratio of the cost at ten times the size to the usual cost.</param>
/// <param name="RunAsync">Starts a service, prepares its data, and measures the work.</param>
internal sealed record Workload(string Name, Via Via, int Size, string Unit, int MaxRatio, Func<Scene, Task> RunAsync)
{
    public const int Factor = 10;

    /// <summary>Gets the interfaces of the library.</summary>
    public static Via[] Library { get; } = [Via.Redis, Via.Memory];

    /// <summary>Declares work that grows with the size.</summary>
    public static IEnumerable<Workload> Linear(string name, int size, string unit, Func<Scene, Task> runAsync, params Via[] interfaces)
        => interfaces.Select(via => new Workload(NameOf(name, via), via, size, unit, MaxRatio: 13, runAsync));

    /// <summary>Declares work that does not depend on the size.</summary>
    public static IEnumerable<Workload> Constant(string name, int size, string unit, Func<Scene, Task> runAsync, params Via[] interfaces)
        => interfaces.Select(via => new Workload(NameOf(name, via), via, size, unit, MaxRatio: 2, runAsync));

    private static string NameOf(string name, Via via) => $"{name}.{via.ToString().ToLowerInvariant()}";
}
