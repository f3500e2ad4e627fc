using System.Globalization;
using AspireRedis.Fuzzing.Running;
using SharpFuzz;
using Xunit.Runner.InProc.SystemConsole;

namespace AspireRedis.Fuzzing;

/// <summary>
/// Runs the tests, or the program behind <c>eng/fuzz</c> if the first argument is <see cref="Fuzz"/>. That program also starts itself as
/// a child process with the command <see cref="Under"/> or <see cref="Replay"/>.
/// </summary>
internal static class Program
{
    public const string Fuzz = "fuzz";

    /// <summary><c>under-afl TARGET</c>: parses the inputs that afl-fuzz sends.</summary>
    public const string Under = "under-afl";

    /// <summary><c>replay TARGET FILE</c>: parses one file. Prints nothing if the target handles it correctly.</summary>
    public const string Replay = "replay";

    private const string Usage =
        """
        usage: eng/fuzz [TARGET...] [--minutes N] [--seed N]
               eng/fuzz replay TARGET FILE

          TARGET      the parser to test; default: all
          --minutes   the time for each target; default: 10
          --seed      the seed of the random numbers; default: a new one

        Exit codes: 0 no fault was found, 1 a fault was found, 2 invalid arguments.
        """;

    private static Task<int> Main(string[] arguments)
        => arguments is [Fuzz, .. var rest] ? FuzzAsync(rest) : ConsoleRunner.Run(arguments);

    private static async Task<int> FuzzAsync(string[] arguments)
    {
        switch (arguments)
        {
            case [Under, var name]:
                IFuzzTarget? target = null;
                // Creates the target inside the callback, because instrumented code writes to memory that afl-fuzz does not share earlier.
                Fuzzer.Run(stream => (target ??= FuzzTargets.Of(name)).Read(Bytes(stream)));
                return 0;
            case [Replay, var name, var file]:
                FuzzTargets.Of(name).Read(await File.ReadAllBytesAsync(file));
                return 0;
        }
        var minutes = 10.0;
        var seed = Afl.NewSeed();
        var targets = new List<IFuzzTarget>();
        for (var i = 0; i < arguments.Length; i++)
        {
            var isRead = arguments[i] switch
            {
                "--minutes" => ++i < arguments.Length
                    && double.TryParse(arguments[i], CultureInfo.InvariantCulture, out minutes) && minutes is > 0 and <= 10_000,
                "--seed" => ++i < arguments.Length && int.TryParse(arguments[i], NumberStyles.None, CultureInfo.InvariantCulture, out seed),
                var name => FuzzTargets.Instrumented.FirstOrDefault(t => t.Name == name) is { } named && Add(named),
            };
            if (!isRead)
            {
                Console.Error.WriteLine($"{Usage}\n\nTargets: {string.Join(", ", FuzzTargets.Instrumented.Select(t => t.Name))}");
                return 2;
            }
        }
        using var afl = Afl.Prepare();
        var findings = 0;
        foreach (var target in targets.Count > 0 ? targets : FuzzTargets.Instrumented)
        {
            var result = await afl.RunAsync(target, TimeSpan.FromMinutes(minutes), seed);
            Console.WriteLine(result);
            findings += result.Findings.Count;
        }
        return findings == 0 ? 0 : 1;

        bool Add(IFuzzTarget target)
        {
            targets.Add(target);
            return true;
        }
    }

    private static byte[] Bytes(Stream stream)
    {
        using var copy = new MemoryStream();
        stream.CopyTo(copy);
        return copy.ToArray();
    }
}
