using System.ComponentModel;
using System.Diagnostics;
using System.Runtime.InteropServices;
using AspireRedis.Regions;

namespace AspireRedis.Tool.Region;

/// <summary>
/// Backs up and restores the files of a server on this machine. The work is in <c>deploy/compose/redis/backup</c>, a
/// shell script, because the Compose deployment also runs it, in containers without .NET.
/// </summary>
internal sealed class BackupScript : IDisposable
{
    private const int UnchangedExitCode = 3;

    // The file gets its name only when it is complete.
    private const string Save = """
        part=$(mktemp "$file.XXXX")
        trap 'rm -f "$part"' EXIT
        (cd "$data" && sh "$script" save "$@") | sh "$script" verify "${REDIS_SERVER:-redis-server}" | gzip >"$part"
        sync "$part"
        mv "$part" "$file"
        """;

    private const string Prepare = """
        gunzip <"$file" | sh "$script" prepare '' "${REDIS_SERVER:-redis-server}" >prepared.tar
        """;

    private const string Install = """(cd "$data" && sh "$script" install) <prepared.tar""";

    private static readonly TimeSpan s_timeout = TimeSpan.FromHours(1);

    private readonly string _dataDirectory;
    private readonly string _file;
    private readonly TextWriter _messages;
    private readonly string _workDirectory;

    /// <param name="dataDirectory">The server's data folder.</param>
    /// <param name="file">The backup file.</param>
    /// <param name="messages">The writer for the script's messages.</param>
    public BackupScript(string dataDirectory, string file, TextWriter messages)
    {
        if (!OperatingSystem.IsLinux())
        {
            throw new RegionException("Backups and restores need Linux.");
        }

        _dataDirectory = dataDirectory;
        _file = file;
        _messages = messages;
        _workDirectory = Directory.CreateTempSubdirectory("aspireredis-").FullName;
        Extract("backup");
        Extract("prepare-restore.lua");
    }

    /// <summary>Saves and verifies the files of a running server.</summary>
    /// <exception cref="RegionException">No backup was made.</exception>
    public async Task BackUpAsync(IEnumerable<string> cliOptions, CancellationToken cancellationToken)
    {
        if (Path.Exists(_file))
        {
            throw new RegionException($"{_file} already exists. Use another name.");
        }

        if (await RunAsync(Save, cliOptions, cancellationToken) != 0)
        {
            throw new RegionException("No backup was made.");
        }
    }

    /// <summary>Verifies the backup, and then replaces the files of a stopped server.</summary>
    /// <exception cref="RegionException">The backup was not restored.</exception>
    public async Task RestoreAsync(CancellationToken cancellationToken)
    {
        if (await RunAsync(Prepare, [], cancellationToken) != 0)
        {
            throw new RegionException($"{_file} cannot be restored. Nothing changed.");
        }

        cancellationToken.ThrowIfCancellationRequested();
        var exitCode = await RunAsync(Install, [], CancellationToken.None);
        if (exitCode == UnchangedExitCode)
        {
            throw new RegionException("The backup was not restored. Nothing changed.");
        }

        if (exitCode != 0)
        {
            throw new RegionException("The restore is not complete. Repeat it before you start the server.", isChanged: true);
        }
    }

    public void Dispose() => Directory.Delete(_workDirectory, recursive: true);

    private void Extract(string name)
    {
        using var resource = typeof(BackupScript).Assembly.GetManifestResourceStream(name)!;
        using var file = File.Create(Path.Combine(_workDirectory, name));
        resource.CopyTo(file);
    }

    private async Task<int> RunAsync(string commands, IEnumerable<string> arguments, CancellationToken cancellationToken)
    {
        using var process = Start(commands, arguments);

        // The program timeout passes SIGTERM on to all its descendants. Unlike SIGKILL, this lets them clean up.
        await using var stopping = cancellationToken.Register(() => process.SafeHandle.Signal(PosixSignal.SIGTERM));
        while (await process.StandardError.ReadLineAsync(CancellationToken.None) is { } line)
        {
            await _messages.WriteLineAsync(line, CancellationToken.None);
        }

        await process.WaitForExitAsync(CancellationToken.None);
        if (process.ExitCode != 0)
        {
            cancellationToken.ThrowIfCancellationRequested();
        }

        return process.ExitCode;
    }

    private Process Start(string commands, IEnumerable<string> arguments)
    {
        string[] shell = ["bash", "-euo", "pipefail", "-c", commands.ReplaceLineEndings(), "aspireredis", .. arguments];
        var start = new ProcessStartInfo("timeout", ["--verbose", "--kill-after=30", $"{s_timeout.TotalSeconds}", .. shell])
        {
            WorkingDirectory = _workDirectory,
            RedirectStandardError = true,
            Environment =
            {
                ["script"] = Path.Combine(_workDirectory, "backup"),
                ["data"] = _dataDirectory,
                ["file"] = _file,
            },
        };
        try
        {
            return Process.Start(start)!;
        }
        catch (Win32Exception e)
        {
            throw new RegionException($"Install bash and the GNU coreutils. {e.Message}", isChanged: false, e);
        }
    }
}
