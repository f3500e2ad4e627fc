using System.Globalization;

namespace AspireRedis.UpgradeService.Support;

/// <summary>
/// Stands for the world outside Redis. Each process appends to a file of its own, and reads all files of that folder in the order of
/// their names.
/// </summary>
internal static class Notes
{
    private static readonly Lock s_lock = new();

    public static string OwnFile { get; set; } = "";

    public static void Add(string name, object? value)
    {
        lock (s_lock)
        {
            using var file = new StreamWriter(new FileStream(OwnFile, FileMode.Append, FileAccess.Write, FileShare.ReadWrite));
            file.Write($"{name}\t{value}\n");
        }
    }

    public static List<string> Of(string name)
    {
        var files = Directory.GetFiles(Path.GetDirectoryName(OwnFile)!, "*.notes").Order(StringComparer.Ordinal);
        var notes = files.SelectMany(ReadCompleteLines).Select(line => line.Split('\t'));
        return [.. notes.Where(note => note[0] == name).Select(note => note[1])];
    }

    public static long LastNumberOf(string name) => long.Parse(Of(name)[^1], CultureInfo.InvariantCulture);

    public static void AddTime(string name, TimeSpan ahead = default) => Add(name, $"{DateTimeOffset.UtcNow + ahead:O}");

    public static DateTimeOffset TimeOf(string name) => DateTimeOffset.Parse(Of(name)[^1], CultureInfo.InvariantCulture);

    private static string[] ReadCompleteLines(string path)
    {
        using var file = new StreamReader(new FileStream(path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite));
        return file.ReadToEnd().Split('\n')[..^1];
    }
}
