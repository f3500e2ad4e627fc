using System.Collections.Concurrent;
using System.Diagnostics;
using System.Text.Json;

namespace AspireRedis.UpgradeService.Support;

/// <summary>Compares values by their texts, and collects all differences, so that one run shows each kind of data that is wrong.</summary>
internal static class Checks
{
    private static readonly ConcurrentQueue<string> s_faults = [];
    private static int s_count;

    public static bool HasFaults => !s_faults.IsEmpty;

    // After one fault, the result is known, and other work may never finish.
    private static TimeSpan MaxWait => TimeSpan.FromSeconds(HasFaults ? 10 : 120);

    public static IEnumerable<int> Numbers(int first, int last) => Enumerable.Range(first, last - first + 1);

    public static string Joined<T>(this IEnumerable<T> items) => string.Join(' ', items);

    public static string Json(object? value) => JsonSerializer.Serialize(value);

    public static void Expect(string what, object? expected, object? actual)
    {
        Interlocked.Increment(ref s_count);
        if ($"{expected}" != $"{actual}")
        {
            s_faults.Enqueue($"{what}: expected '{expected}', but got '{actual}'");
        }
    }

    public static async Task EventuallyAsync<T>(string what, object? expected, Func<Task<T>> read)
    {
        var watch = Stopwatch.StartNew();
        var actual = await read();
        while ($"{expected}" != $"{actual}" && watch.Elapsed < MaxWait)
        {
            await Task.Delay(250);
            actual = await read();
        }

        Expect(what, expected, actual);
    }

    public static Task UntilNotedAsync(string note, params string[] values)
        => EventuallyAsync($"the missing notes '{note}'", "", () => Task.FromResult(values.Except(Notes.Of(note)).Joined()));

    public static async Task ExpectExceptionAsync<TException>(string what, Func<Task> call)
        where TException : Exception
    {
        var hasThrown = false;
        try
        {
            await call();
        }
        catch (TException)
        {
            hasThrown = true;
        }

        Expect($"{what} throws {typeof(TException).Name}", true, hasThrown);
    }

    /// <summary>Checks that the time of the note 'NAME came' is not before that of 'NAME is due'.</summary>
    public static void ExpectNotEarly(string name)
    {
        var lead = Notes.TimeOf($"{name} is due") - Notes.TimeOf($"{name} came");
        Expect($"the {name} comes early", false, lead > TimeSpan.FromSeconds(0.5));
    }

    /// <summary>Counts an exception as a fault.</summary>
    public static async Task GuardAsync(string what, Func<Task> call)
    {
        try
        {
            await call();
        }
        catch (Exception e)
        {
            s_faults.Enqueue($"{what} throws {e}");
        }
    }

    /// <summary>Prints the result, and returns the exit code.</summary>
    public static int Report()
    {
        foreach (var fault in s_faults)
        {
            Console.WriteLine($"wrong: {fault}");
        }

        Console.WriteLine($"{s_count} values were checked.");
        return HasFaults ? 1 : 0;
    }
}
