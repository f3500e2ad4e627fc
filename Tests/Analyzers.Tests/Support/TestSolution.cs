using System.Collections.Immutable;
using System.Globalization;
using System.Text.RegularExpressions;
using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CodeActions;
using Microsoft.CodeAnalysis.CodeFixes;
using Microsoft.CodeAnalysis.CSharp;
using Microsoft.CodeAnalysis.Diagnostics;

namespace AspireRedis.Analyzers.Tests.Support;

/// <summary>A solution in memory that uses the real library. Each project references those that were added before it.</summary>
internal sealed partial class TestSolution : IDisposable
{
    private const string Usings = "global using System; global using System.Collections.Generic; global using System.Threading; "
        + "global using System.Threading.Tasks; global using System.Text.Json.Serialization;";

    private static readonly string[] s_assemblyPrefixes =
    [
        "System.", "Microsoft.Extensions.", "Microsoft.EntityFrameworkCore", "StackExchange.", "AspireRedis.Coordination.",
        "AspireRedis.EntityFrameworkCore.", "AspireRedis.Sagas.", "AspireRedis.Testing.",
    ];

    private static readonly PortableExecutableReference[] s_references =
    [
        .. ((string)AppContext.GetData("TRUSTED_PLATFORM_ASSEMBLIES")!).Split(Path.PathSeparator)
            .Where(path => s_assemblyPrefixes.Any(prefix => Path.GetFileName(path).StartsWith(prefix, StringComparison.Ordinal)))
            .Select(path => MetadataReference.CreateFromFile(path)),
    ];

    private readonly AdhocWorkspace _workspace = new();
    private Solution _solution;

    public TestSolution() => _solution = _workspace.CurrentSolution;

    /// <summary>Returns a file whose statements have each kind of the library's objects at hand.</summary>
    public static string Program(string statements) => $$"""
        using AspireRedis.Coordination;
        using AspireRedis.Testing;
        static class Program
        {
            static async Task RunAsync(IRedisTransaction tx, IRedisStore store, RedisCoordinationBuilder redis, IEventPublisher events,
                IChannels channels, ISagas sagas, IProjections projections, IConsumerGroups groups, ConsumerGroupOptions group,
                Microsoft.EntityFrameworkCore.DbContext sql, InMemoryRedis memory, RedisCoordinationOptions options, bool flag)
            {
                {{statements}}
            }
        }
        """;

    /// <summary>Fixes a project, and returns each class with its name, as in <c>Seat=seat</c>.</summary>
    public static async Task<string> NamesAfterFixAsync(string statements, string types)
    {
        using var solution = new TestSolution().Add("App", Program(statements), $"using AspireRedis.Coordination;\n{types}");
        await solution.FixAsync();
        Assert.Empty(await solution.WarningsAsync());
        return await solution.NamesAsync();
    }

    public TestSolution Add(string name, params string[] files) => Add(name, s_references, files);

    public TestSolution AddWithoutLibrary(string name, params string[] files)
        => Add(name, s_references.Where(reference => !Path.GetFileName(reference.FilePath!).StartsWith("AspireRedis.", StringComparison.Ordinal)), files);

    /// <summary>Adds the first file of a project to another one as well.</summary>
    public async Task LinkAsync(string from, string to)
    {
        var text = await TextAsync(from);
        var id = DocumentId.CreateNewId(ProjectOf(to).Id);
        _solution = _solution.AddDocument(id, "Linked.cs", text, filePath: PathOf(from, 0));
    }

    public void RemoveProjectReferences(string project) => _solution = _solution.WithProjectReferences(ProjectOf(project).Id, []);

    public async Task<List<string>> WarningsAsync()
    {
        var diagnostics = await Task.WhenAll(_solution.Projects.Select(AnalyzeAsync));
        return [.. diagnostics.SelectMany(found => found).Select(one => one.GetMessage(CultureInfo.InvariantCulture)).Distinct().Order()];
    }

    /// <summary>Returns the errors and the warnings of the compiler itself.</summary>
    public async Task<List<Diagnostic>> CompileAsync(string project)
    {
        var compilation = await ProjectOf(project).GetCompilationAsync();

        // The SDK hides this warning about the versions of references in every build.
        var shown = compilation!.GetDiagnostics().Where(diagnostic => diagnostic.Id != "CS1702");
        return [.. shown.Where(diagnostic => diagnostic.Severity >= DiagnosticSeverity.Warning)];
    }

    /// <summary>Fixes the whole solution, and checks that it compiles afterwards.</summary>
    public async Task FixAsync(bool compiles = true)
    {
        var fix = new NameFix();
        var first = _solution.Projects.First();
        var context = new FixAllContext(first, fix, FixAllScope.Solution, null, fix.FixableDiagnosticIds, new Diagnostics(), default);
        var action = await fix.GetFixAllProvider().GetFixAsync(context);
        var operations = await action!.GetOperationsAsync(CancellationToken.None);
        _solution = operations.OfType<ApplyChangesOperation>().Single().ChangedSolution;
        foreach (var project in _solution.Projects)
        {
            var compilation = await project.GetCompilationAsync();
            var errors = compilation!.GetDiagnostics().Where(diagnostic => diagnostic.Severity == DiagnosticSeverity.Error).ToList();
            Assert.True(compiles == (errors.Count == 0), string.Join('\n', errors));
        }
    }

    public async Task<string> NamesAsync()
    {
        var texts = await Task.WhenAll(_solution.Projects.SelectMany(project => project.Documents).Select(file => file.GetTextAsync()));
        var names = texts.SelectMany(text => NamedType().Matches(text.ToString()));
        return string.Join(' ', names.Select(match => $"{match.Groups["type"]}={match.Groups["name"]}"));
    }

    public async Task<string> TextAsync(string project, int file = 0)
    {
        var text = await ProjectOf(project).Documents.Single(document => document.FilePath == PathOf(project, file)).GetTextAsync();
        return text.ToString();
    }

    public void Dispose() => _workspace.Dispose();

    private static string PathOf(string project, int file) => $"/solution/{project}/File{file}.cs";

    private static async Task<ImmutableArray<Diagnostic>> AnalyzeAsync(Project project)
    {
        var compilation = await project.GetCompilationAsync();
        var diagnostics = await compilation!.WithAnalyzers([new NameAnalyzer()]).GetAnalyzerDiagnosticsAsync();

        // The compiler reports an exception of the analyzer as another diagnostic.
        Assert.All(diagnostics, diagnostic => Assert.True(diagnostic.Id == "AR0001", diagnostic.ToString()));
        return diagnostics;
    }

    [GeneratedRegex("""RedisName\("(?<name>[^"]+)"\)\].*?\b(record struct|record|class|struct|interface|enum) (?<type>\w+)""", RegexOptions.Singleline)]
    private static partial Regex NamedType();

    private Project ProjectOf(string name) => _solution.Projects.Single(project => project.Name == name);

    private TestSolution Add(string name, IEnumerable<MetadataReference> references, string[] files)
    {
        var id = ProjectId.CreateNewId();
        _solution = _solution.AddProject(ProjectInfo.Create(
            id,
            VersionStamp.Default,
            name,
            assemblyName: name,
            LanguageNames.CSharp,
            filePath: $"/solution/{name}/{name}.csproj",
            compilationOptions: new CSharpCompilationOptions(OutputKind.DynamicallyLinkedLibrary),
            parseOptions: new CSharpParseOptions(LanguageVersion.Latest),
            projectReferences: _solution.ProjectIds.Select(other => new ProjectReference(other)),
            metadataReferences: references));
        foreach (var (index, text) in files.Append(Usings).Index())
        {
            _solution = _solution.AddDocument(DocumentId.CreateNewId(id), $"File{index}.cs", text, filePath: PathOf(name, index));
        }

        return this;
    }

    private sealed class Diagnostics : FixAllContext.DiagnosticProvider
    {
        public override async Task<IEnumerable<Diagnostic>> GetAllDiagnosticsAsync(Project project, CancellationToken cancellationToken)
            => await AnalyzeAsync(project);

        public override Task<IEnumerable<Diagnostic>> GetDocumentDiagnosticsAsync(Document document, CancellationToken cancellationToken)
            => throw new NotSupportedException();

        public override Task<IEnumerable<Diagnostic>> GetProjectDiagnosticsAsync(Project project, CancellationToken cancellationToken)
            => throw new NotSupportedException();
    }
}
