using System.Globalization;

namespace AspireRedis.Chaos;

/// <summary>Reads command-line options. The methods return null for a missing option, and throw for an invalid one.</summary>
internal sealed class Arguments
{
    private readonly Dictionary<string, string> _values = [];

    /// <param name="arguments">The command line.</param>
    /// <param name="names">The options that have a value, separated by spaces.</param>
    /// <param name="flag">An option without a value.</param>
    /// <exception cref="ArgumentException">An option is unknown or has no value.</exception>
    public Arguments(IReadOnlyList<string> arguments, string names, string? flag = null)
    {
        for (var i = 0; i < arguments.Count; i++)
        {
            var name = arguments[i];
            _values[name] = name == flag ? ""
                : !names.Split(' ').Contains(name) ? throw new ArgumentException($"Unknown option '{name}'.")
                : ++i < arguments.Count ? arguments[i] : throw new ArgumentException($"{name} needs a value.");
        }
    }

    /// <summary>Runs a program with its options. If they are invalid, prints the reason and the usage, and returns 2.</summary>
    public static async Task<int> RunAsync<T>(Func<T> parse, string usage, Func<T, Task<int>> runAsync)
    {
        T options;
        try
        {
            options = parse();
        }
        catch (ArgumentException e)
        {
            Console.Error.WriteLine($"{e.Message}\n\n{usage}");
            return 2;
        }
        return await runAsync(options);
    }

    public string? Text(string name) => _values.GetValueOrDefault(name);

    public int? Number(string name, int least, int most) => Text(name) is not { } value ? null
        : int.TryParse(value, NumberStyles.None, CultureInfo.InvariantCulture, out var number) && number >= least && number <= most ? number
        : throw new ArgumentException($"{name} must be a number from {least} to {most}, but was '{value}'.");

    /// <summary>Returns the value of <c>--seed</c>, or a random one.</summary>
    public int Seed() => Number("--seed", 0, int.MaxValue) ?? Random.Shared.Next(1, 1_000_000);

    /// <summary>Returns the choice whose name in lowercase is the option's value.</summary>
    public T? Choice<T>(string name, params T[] choices)
        where T : struct, Enum
    {
        var names = Array.ConvertAll(choices, choice => $"{choice}".ToLowerInvariant());
        return Text(name) is not { } value ? null
            : Array.IndexOf(names, value) is >= 0 and var index ? choices[index]
            : throw new ArgumentException($"{name} must be {string.Join(", ", names[..^1])} or {names[^1]}, but was '{value}'.");
    }

    /// <summary>Returns the kinds of faults that <c>--only</c> lists.</summary>
    public T[]? Kinds<T>()
        where T : struct, Enum
        => Text("--only")?.Split(',').Select(kind => Enum.GetNames<T>().Contains(kind) ? Enum.Parse<T>(kind)
            : throw new ArgumentException($"--only: unknown fault '{kind}'. Use {string.Join(", ", Enum.GetNames<T>())}.")).ToArray();

    /// <summary>Returns the path of a file to write. Checks it now, so that a typo does not cause an error half an hour later.</summary>
    public string? File(string name) => Text(name) is not { } path ? null
        : path.Length > 0 && Directory.Exists(Path.GetDirectoryName(Path.GetFullPath(path))) ? path
        : throw new ArgumentException($"{name}: the folder of '{path}' does not exist.");
}
