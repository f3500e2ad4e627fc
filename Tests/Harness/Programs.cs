using AspireRedis.LocalServers;

namespace AspireRedis.Harness;

/// <summary>Finds the programs that tests need, and decides whether a test without its program is skipped.</summary>
public static class Programs
{
    private const string DebianPostgres = "/usr/lib/postgresql";

    private static readonly string[] s_browsers = ["chromium", "chromium-browser", "google-chrome", "google-chrome-stable"];

    /// <summary>Returns the path in the environment variable <c>CHROMIUM</c>, or else that of a browser in <c>PATH</c>, or null.</summary>
    public static string? FindChromium()
    {
        var configured = Environment.GetEnvironmentVariable("CHROMIUM");
        if (!string.IsNullOrEmpty(configured))
        {
            return configured;
        }
        return s_browsers.Select(Find).FirstOrDefault(path => path is not null);
    }

    /// <summary>Returns the reason to skip a test that needs a program; null if the test must run.</summary>
    public static string? ReasonToSkip(RequiredProgram program)
    {
        if (Requires.IsStrict)
        {
            return null;
        }
        return program switch
        {
            RequiredProgram.Chromium when FindChromium() is null => Missing("Chromium", "--browser"),
            RequiredProgram.PostgreSql when !HasPostgres() => Missing("PostgreSQL", "--postgres"),
            RequiredProgram.Python when Find("python3") is null => Missing("Python", "--python"),
            RequiredProgram.NodeJs when Find("npm") is null => "This test needs Node.js 26 and npm.",
            RequiredProgram.Fuzzer when Find("afl-fuzz") is null => Missing("AFL++", "--fuzzer"),
            RequiredProgram.Spin when Find("spin") is null || Find("gcc") is null => Missing("Spin and gcc", "--spin"),
            RequiredProgram.CCompiler when Find("gcc") is null => Missing("gcc", "--spin"),
            _ => null,
        };
    }

    private static string Missing(string name, string option) => $"This test needs {name}. To install it, run 'eng/setup {option}'.";

    private static bool HasPostgres()
    {
        if (Find("initdb") is not null)
        {
            return true;
        }
        // Debian does not add the server's programs to PATH.
        return Directory.Exists(DebianPostgres) && Directory.EnumerateFiles(DebianPostgres, "initdb", SearchOption.AllDirectories).Any();
    }

    private static string? Find(string name)
    {
        var folders = (Environment.GetEnvironmentVariable("PATH") ?? "").Split(Path.PathSeparator);
        return folders.Select(folder => Path.Combine(folder, name)).FirstOrDefault(File.Exists);
    }
}
