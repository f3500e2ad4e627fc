using AspireRedis.LocalServers;

namespace AspireRedis.Upgrade.Tests.Support;

/// <summary>A format in which users have stored data, and the commit of the release that has written it.</summary>
public sealed record StoredFormat(int Number, string Commit)
{
    private const string Service = "Tests/UpgradeService";

    public static StoredFormat One { get; } = new(1, "099f1e3c");

    public static StoredFormat Two { get; } = new(2, "17ae42f5");

    public static StoredFormat Three { get; } = new(3, "510c8de8");

    public static StoredFormat Four { get; } = new(4, "8d99a342");

    /// <summary>Gets the format of the only version whose instances may run beside those of this checkout.</summary>
    public static StoredFormat Previous => Four;

    /// <summary>Gets the folder with the sources of the commit. It stays, so that the next run compiles only what has changed.</summary>
    public string Checkout => Path.Combine(Repository.Root, "artifacts", "formats", Commit);

    /// <summary>Copies <c>Tests/UpgradeService</c>. Before format 4, there was no <c>[RedisName]</c>, so the copy has none.</summary>
    public async Task CopyServiceAsync(string target)
    {
        await Shell.RunAsync(
            """
            rm -rf "$2"/*/*.cs "$2"/*.cs
            mkdir -p "$2"
            tar -C "$1" --exclude=bin --exclude=obj -cf - . | tar -C "$2" -xmf -
            """,
            Path.Combine(Repository.Root, Service),
            target);
        if (Number < Four.Number)
        {
            await Shell.RunAsync("""for file in "$1"/*/*.cs; do grep -v '^ *\[RedisName(' "$file" >"$file.new"; mv "$file.new" "$file"; done""", target);
        }
    }

    /// <summary>Builds <c>Tests/UpgradeService</c> of this repository with the library of the commit, and returns its DLL.</summary>
    public async Task<string> BuildServiceAsync()
    {
        await ExtractAsync();
        await CopyServiceAsync(Path.Combine(Checkout, Service));
        await BuildAsync(Service);
        return BuiltProject.Path(Service, checkout: Checkout);
    }

    /// <summary>Builds projects of the commit, without the analyzers and the audit, whose rules may have changed since.</summary>
    /// <remarks>Each project includes the .NET runtime of its commit, because the runtime can affect what a release stores.</remarks>
    public async Task BuildAsync(params string[] projects)
    {
        await ExtractAsync();
        foreach (var project in projects)
        {
            await Shell.RunAsync(
                """
                dotnet build "$1" -c "$2" -p:Format="$3" -p:AllChecks=false -nodeReuse:false --nologo -v q \
                    --self-contained -p:AppendRuntimeIdentifierToOutputPath=false
                """,
                Path.Combine(Checkout, project),
                BuiltProject.Configuration,
                $"{Number}");
        }
    }

    private async Task ExtractAsync()
    {
        Requires.Commit(Repository.Root, Commit);
        if (!Directory.Exists(Checkout))
        {
            await Shell.RunAsync("""mkdir -p "$2.new" && git archive "$1" | tar -C "$2.new" -xf - && mv "$2.new" "$2" """, Commit, Checkout);
        }
    }
}
