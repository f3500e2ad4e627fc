using System.Globalization;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Keeps the facts of one service in a hash.</summary>
internal sealed class ServiceFacts(string service, ReleaseDeclaration release, ReleaseId id, RedisDeployment deployment)
{
    private const int MaxBuilds = 20;
    private const int MaxReleasesOfBuild = 100;

    // The rules of each Redis user already allow this key.
    private string Key => deployment.UserKeys.GroupsOf($"releases:{service}");

    /// <summary>Returns true if this release was admitted before, so that it is restarted or rolled back.</summary>
    public bool HasThisRelease(List<Fact> facts) => facts.Exists(fact => IsThisBuild(fact) && HasTheseDeclarations(fact));

    /// <summary>Gets the fact with the records that this release declares; none if there are no such records.</summary>
    public IEnumerable<Fact> Declarations
        => id.Records.Count == 0 ? [] : [new Fact(Fact.Together, Name: "", Value: "", string.Join('\n', DeclaredNames))];

    private IEnumerable<string> DeclaredNames => id.Records.Order(StringComparer.Ordinal);

    /// <summary>Leaves out the records that only another command or role of this program declares and writes.</summary>
    public List<Fact> WithoutOtherRoles(List<Fact> facts)
    {
        var declared = facts.Where(fact => fact is { Kind: Fact.Record, Stream: Fact.Declared }).Select(fact => fact.Name).ToHashSet();
        var together = facts.Where(fact => fact.Kind == Fact.Together).Select(fact => fact.Stream.Split('\n')).ToList();
        var hasOtherRole = facts.Exists(ShowsOtherRole);
        var others = declared.Except(id.Records).Where(name => hasOtherRole || IsApartFromOwnRecords(name)).ToHashSet();
        return facts.FindAll(fact => !IsOfOtherRole(fact));

        // A release that has only forgotten a declaration has no records from which these were always separate.
        bool IsApartFromOwnRecords(string name)
        {
            var companions = together.Where(names => names.Contains(name)).SelectMany(names => names).ToList();
            return companions.Count > 0 && declared.Intersect(id.Records).Except(companions).Any();
        }

        bool IsOfOtherRole(Fact fact) => fact switch
        {
            { Kind: Fact.Record, Stream: Fact.Declared } => others.Contains(fact.Name),
            _ => others.Count > 0 && ShapeFact.From(fact)?.Name is { Kind: StoredKind.Record } shape && others.Contains(shape.Name),
        };
    }

    /// <summary>Notes in a fact whether this release declares its records.</summary>
    public Fact WithDeclaration(Fact fact)
        => fact.Kind == Fact.Record && id.Records.Contains(fact.Name) ? fact with { Stream = Fact.Declared } : fact;

    public async Task<List<Fact>> ReadAsync(CancellationToken cancellationToken)
    {
        var key = Key;
        var values = await deployment
            .RunAsync(key, database => database.HashValuesAsync(key, CommandFlags.DemandMaster), repeatable: true, cancellationToken)
            .ConfigureAwait(false);
        return [.. values.Select(value => Fact.Parse(value.ToString())).OfType<Fact>()];
    }

    /// <summary>Adds facts, and changes nothing else.</summary>
    public async Task AddAsync(IEnumerable<Fact> own, CancellationToken cancellationToken)
    {
        var stored = await ReadAsync(cancellationToken).ConfigureAwait(false);
        await SetAsync(own.Except(stored), cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Adds the facts and the release of this instance, and deletes the removed names and the oldest builds.</summary>
    public async Task UpdateAsync(List<Fact> own, bool addsRelease, CancellationToken cancellationToken)
    {
        var stored = await ReadAsync(cancellationToken).ConfigureAwait(false);
        var now = DateTime.UtcNow.ToString("O", CultureInfo.InvariantCulture);
        var build = WithTheseDeclarations(stored.Find(IsThisBuild) ?? new Fact(Fact.Build, id.Build, now));
        var removals = new Removals(release.Removed, stored, own);
        var added = addsRelease ? own.Append(build) : own;
        await SetAsync(added.Concat(removals.Facts).Except(stored), cancellationToken).ConfigureAwait(false);

        var removed = stored.Where(removals.Covers).ExceptBy(own.Select(fact => fact.Field), fact => fact.Field);
        var oldestBuilds = stored
            .Where(fact => fact.Kind == Fact.Build && !IsThisBuild(fact))
            .OrderByDescending(fact => fact.Value, StringComparer.Ordinal)
            .Skip(MaxBuilds);
        foreach (var fact in removed.Concat(oldestBuilds))
        {
            await ChangeAsync(fact.Field, text: "", cancellationToken).ConfigureAwait(false);
        }
    }

    private static string[] DeclarationsOf(Fact build) => build.Stream.Split(',', StringSplitOptions.RemoveEmptyEntries);

    private bool HasTheseDeclarations(Fact build) => DeclarationsOf(build).Contains(id.Declarations);

    private Fact WithTheseDeclarations(Fact build)
    {
        var declarations = DeclarationsOf(build).Union([id.Declarations]).TakeLast(MaxReleasesOfBuild);
        return build with { Stream = string.Join(',', declarations) };
    }

    // Either this code also runs with other declarations, or earlier code has run with both these and others.
    private bool ShowsOtherRole(Fact fact)
    {
        var hasOthers = fact.Kind == Fact.Build && DeclarationsOf(fact).Any(declarations => declarations != id.Declarations);
        return hasOthers && (IsThisBuild(fact) || HasTheseDeclarations(fact));
    }

    private bool IsThisBuild(Fact fact) => fact.Kind == Fact.Build && fact.Name == id.Build;

    private Task<RedisResult[]> SetAsync(IEnumerable<Fact> facts, CancellationToken cancellationToken)
        => Task.WhenAll(facts.Select(fact => ChangeAsync(fact.Field, fact.Text, cancellationToken)));

    private Task<RedisResult> ChangeAsync(string field, string text, CancellationToken cancellationToken)
        => deployment.EvaluateAsync(RedisGroupDirectory.ChangeScript, [Key], [field, text], cancellationToken);
}
