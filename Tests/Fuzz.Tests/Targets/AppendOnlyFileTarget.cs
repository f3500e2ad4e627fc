using AspireRedis.Harness;
using AspireRedis.Regions;

namespace AspireRedis.Fuzzing.Targets;

/// <summary>
/// The append-only file of a server in a lost region, which may have crashed during a write. The input consists of the manifest, an empty
/// line, and the content of the file that the manifest refers to.
/// </summary>
internal sealed class AppendOnlyFileTarget : IFuzzTarget
{
    private const string FileName = "appendonly.aof";
    private const string Part = "a";

    public string Name => "append-only-file";

    public void Read(byte[] input)
    {
        using var directory = new TemporaryDirectory();
        var end = input.AsSpan().IndexOf("\n\n"u8) is var at and >= 0 ? at : input.Length;
        File.WriteAllBytes(Path.Combine(directory.Path, $"{FileName}.manifest"), input[..end]);
        File.WriteAllBytes(Path.Combine(directory.Path, Part), input[Math.Min(end + 2, input.Length)..]);
        try
        {
            AppendOnlyFile.ReadAsync(directory.Path, FileName, command => command is ["SET", "mark", ..], CancellationToken.None)
                .GetAwaiter().GetResult();
        }
        catch (IOException)
        {
            // The content is invalid, or the manifest refers to a missing file.
        }
        catch (UnauthorizedAccessException)
        {
            // The manifest refers to a directory.
        }
    }
}
