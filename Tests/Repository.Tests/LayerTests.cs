using System.Text.RegularExpressions;

namespace AspireRedis.Repository.Tests;

/// <summary>Checks that each package's folders form layers, so that readers can understand a folder without the folders above it.</summary>
public sealed partial class LayerTests
{
    /// <summary>
    /// "A &lt; B": B may use A, and everything that A may use. Files directly in the package's folder may use all folders, but no folder
    /// may use these files. Packages without folders are not listed.
    /// </summary>
    private static readonly Dictionary<string, string[]> s_layers = new()
    {
        ["src/Coordination"] =
        [
            "Common < Connection < Locking < Commits < Findings < Queue",
            "Locking < RateLimiting < Queue < Features < Registration",
        ],
        ["src/Coordination/Connection"] =
        [
            "Errors < Nodes < Failover < Sentinel < Deployment",
            "Failover < Cluster < Deployment < Durability < Monitoring",
            "Deployment < Switchover",
        ],
        ["src/Coordination/Commits"] = ["Serialization < Partitioning < Publishing < Records < Storage < Transactions", "Scripts"],
        ["src/Coordination/Queue"] = ["Consuming < Exchange < Operating"],
        ["src/Coordination/Features"] = ["Channels < LiveViews", "Jobs < Migrations < Projections < Reporting < Releases"],
        ["src/AspNetCore"] = ["Health", "RateLimiting", "Idempotency", "Operations"],
        ["src/Hosting"] = ["Resources < Containers", "Resources < Executables", "Resources < Health < Commands < Rows"],
        ["src/Regions"] =
        [
            "Diagnostics < Options < Witnesses < Servers < Replication < Operations < Agent",
            "Replication < WriteGuard",
        ],
        ["src/Sagas"] = ["Progress < Declaring < Rules < Storing < Running"],
        ["src/Tool"] = ["Running < Region < Doctor"],
        ["src/Topology"] = ["Security < Nodes < Probing < Sentinel < Regions", "Probing < Cluster"],
    };

    private static readonly string[] s_usualNamespaces =
        ["Aspire.Hosting", "AspireRedis.Coordination", "AspireRedis.Hosting", "Microsoft.AspNetCore.Builder", "Microsoft.Extensions.Hosting"];

    private static readonly List<Package> s_packages = [.. SourceTree.Files(".csproj")
        .Where(path => path.StartsWith("src/", StringComparison.Ordinal)).Select(Package.Read).OfType<Package>()];

    [Fact]
    public void Folders_use_only_lower_layers()
    {
        Assert.NotEmpty(s_packages);
        var layersWithFolders = s_layers.Keys.Where(folder => folder.StartsWith("src/Coordination/", StringComparison.Ordinal))
            .Select(folder => Package.Read(folder, $"AspireRedis.Coordination.{Path.GetFileName(folder)}"));
        SourceTreeTests.AssertNone(s_packages.Concat(layersWithFolders).SelectMany(package =>
        {
            var lower = LowerFolders(s_layers.GetValueOrDefault(package.Folder, []));
            lower[""] = [.. lower.Keys];
            // Excludes names that are declared in several folders, because the code does not show which one is used.
            var folderOf = package.Files.SelectMany(file => file.Types.Select(type => (Type: type, file.Folder))).Distinct()
                .GroupBy(declared => declared.Type, declared => declared.Folder)
                .Where(folders => folders.Count() == 1).ToDictionary(folders => folders.Key, folders => folders.Single());
            return package.Files.SelectMany(file => file.Words
                .Select(word => (Word: word, Folder: folderOf.GetValueOrDefault(word, file.Folder)))
                // Using directives reveal the use of extension methods, too. The compiler rejects unnecessary directives.
                .Concat(file.Usings.Select(folder => (Word: "a using directive", Folder: folder)))
                .Where(used => used.Folder != file.Folder && !(lower.GetValueOrDefault(file.Folder)?.Contains(used.Folder) ?? false))
                .Select(used => $"{file.Path} must not use {used.Folder}/ ({used.Word})"));
        }));
    }

    /// <summary>
    /// A namespace may omit the last folders of the path, so that users need fewer using directives. For the same reason, types
    /// that every application uses may be in one of <see cref="s_usualNamespaces"/>.
    /// </summary>
    [Fact]
    public void Namespaces_follow_folders()
        => SourceTreeTests.AssertNone(s_packages.SelectMany(package => package.Files
            .Where(file => !s_usualNamespaces.Contains(file.Namespace))
            .Where(file => !$"{package.Namespace}.{file.Path[(package.Folder.Length + 1)..].Replace('/', '.')}"
                    .StartsWith($"{file.Namespace}.", StringComparison.Ordinal)
                || !$"{file.Namespace}.".StartsWith($"{package.Namespace}.", StringComparison.Ordinal))
            .Select(file => $"{file.Path} has the namespace {file.Namespace}")));

    [Theory]
    [InlineData("src/Coordination")]
    [InlineData("src/AspNetCore")]
    [InlineData("src/Hosting")]
    [InlineData("src/Sagas")]
    public void One_using_directive_covers_every_public_type(string package)
        => SourceTreeTests.AssertNone(SourceTree.Lines($"{package}/PublicAPI.Shipped.txt")
            .Concat(SourceTree.Lines($"{package}/PublicAPI.Unshipped.txt"))
            .Where(line => Regex.IsMatch(line, @"^AspireRedis\.[\w.]+$") && line.Count(c => c == '.') != 2));

    [Fact]
    public void Core_package_does_not_name_sagas()
        => SourceTreeTests.AssertNone(SourceTree.Files(".cs")
            .Where(path => path.StartsWith("src/Coordination/", StringComparison.Ordinal))
            .Where(path => SourceTree.Lines(path).Any(line => line.Contains("saga", StringComparison.OrdinalIgnoreCase))));

    private static Dictionary<string, HashSet<string>> LowerFolders(string[] layers)
    {
        var lower = new Dictionary<string, HashSet<string>>();
        foreach (var chain in layers)
        {
            HashSet<string> below = [];
            foreach (var folder in chain.Split(" < "))
            {
                below = lower[folder] = [.. lower.GetValueOrDefault(folder, []), .. below];
                Assert.DoesNotContain(folder, below);
                below = [.. below, folder];
            }
        }
        return lower;
    }

    private sealed record Package(string Folder, string Namespace, List<SourceFile> Files)
    {
        public static Package? Read(string project)
        {
            var text = string.Join('\n', SourceTree.Lines(project));
            var isTemplate = text.Contains("<PackageType>Template", StringComparison.Ordinal);
            return text.Contains("<IsPackable>true", StringComparison.Ordinal) && !isTemplate
                ? Read(project[..project.LastIndexOf('/')], RootNamespace().Match(text).Groups["name"].Value)
                : null;
        }

        public static Package Read(string folder, string name)
            => new(folder, name, [.. SourceTree.Files(".cs")
                .Where(path => path.StartsWith($"{folder}/", StringComparison.Ordinal))
                .Select(path => SourceFile.Read(path, folder, name))]);
    }

    /// <param name="Path">The path, relative to the repository root.</param>
    /// <param name="Folder">The package's subfolder that contains the file. Empty if the file is directly in the package's folder.</param>
    /// <param name="Namespace">The namespace that the file declares.</param>
    /// <param name="Usings">The package's subfolders whose namespaces the file uses.</param>
    /// <param name="Types">The types that the file declares, except nested types.</param>
    /// <param name="Words">The names in the code that may refer to types.</param>
    private sealed record SourceFile(
        string Path, string Folder, string Namespace, HashSet<string> Usings, HashSet<string> Types, HashSet<string> Words)
    {
        public static SourceFile Read(string path, string package, string root)
        {
            var code = CommentOrText().Replace(string.Join('\n', SourceTree.Lines(path)), " ");
            var folders = path[(package.Length + 1)..].Split('/');
            var usings = new Regex($@"^using {Regex.Escape(root)}\.(?<name>\w+)", RegexOptions.Multiline);
            return new SourceFile(path, folders.Length > 1 ? folders[0] : "", Names(DeclaredNamespace(), code).SingleOrDefault(root),
                Names(usings, code), Names(DeclaredType(), code), Names(Word(), code));
        }

        private static HashSet<string> Names(Regex pattern, string code)
            => [.. pattern.Matches(code).Select(match => match.Groups["name"].Value)];
    }

    [GeneratedRegex("<RootNamespace>(?<name>[^<]+)")]
    private static partial Regex RootNamespace();

    [GeneratedRegex("""
        //[^\n]*|/\*.*?\*/|\"{3}.*?\"{3}|@"([^"]|"")*"|"(\\.|[^"\\\n])*"|'(\\.|[^'\\])'
        """, RegexOptions.Singleline)]
    private static partial Regex CommentOrText();

    [GeneratedRegex(@"^namespace (?<name>[\w.]+)", RegexOptions.Multiline)]
    private static partial Regex DeclaredNamespace();

    [GeneratedRegex(@"^(\w+ )*(class|struct|interface|enum|record( struct| class)?|delegate [^(]+?) (?<name>[A-Z]\w*)",
        RegexOptions.Multiline)]
    private static partial Regex DeclaredType();

    [GeneratedRegex(@"(?<![.\w])(?<name>[A-Z]\w*)")]
    private static partial Regex Word();
}
