using System.Globalization;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Something that an admitted release of a service has done. Its text is a stored format.</summary>
/// <param name="Kind">One of the constants.</param>
/// <param name="Name">The name of the record type, the event, the group or the job, or the <see cref="ReleaseDeclaration.Build"/>.</param>
/// <param name="Value">A class, a version, a checksum of properties, the kind of a removal, or the time of a build's admission.</param>
/// <param name="Stream">A stream, the paths of properties, a build's declarations, or <see cref="Declared"/> for records.</param>
internal sealed record Fact(string Kind, string Name, string Value, string Stream = "")
{
    public const string Record = "record";
    public const string Properties = "properties";
    public const string Paths = "paths";
    public const string Fold = "fold";
    public const string Event = "event";
    public const string Group = "group";
    public const string Job = "job";
    public const string Removal = "removal";
    public const string Build = "build";

    /// <summary>Marks the records that a release has written with a declaration.</summary>
    public const string Declared = "{declared}";

    public string Text => string.Join('\t', Kind, Uri.EscapeDataString(Name), Value, Uri.EscapeDataString(Stream));

    // Several instances admit one build at the same time.
    public string Field => Kind == Build ? $"{Kind}\t{Name}" : Text;

    /// <returns>null for a text that this version cannot read, so that it does not hide the others.</returns>
    public static Fact? Parse(string text)
    {
        if (text.Split('\t') is not [var kind, var name, var value, var stream])
        {
            return null;
        }

        return new Fact(kind, Uri.UnescapeDataString(name), value, Uri.UnescapeDataString(stream));
    }
}

/// <summary>Keeps the facts of one service in a hash.</summary>
internal sealed class ServiceFacts(string service, ReleaseDeclaration release, ReleaseId id, RedisDeployment deployment)
{
    private const int MaxBuilds = 20;
    private const int MaxReleasesOfBuild = 100;

    // The rules of each Redis user already allow this key.
    private string Key => deployment.UserKeys.GroupsOf($"releases:{service}");

    /// <summary>Returns true if this release was admitted before, so that it is restarted or rolled back.</summary>
    public bool HasThisRelease(List<Fact> facts) => facts.Exists(fact => IsThisBuild(fact) && HasTheseDeclarations(fact));

    /// <summary>Leaves out the records that only another command or role of this program declares and writes.</summary>
    public List<Fact> WithoutOtherRoles(List<Fact> facts)
    {
        if (!facts.Exists(ShowsOtherRole))
        {
            return facts;
        }

        return facts.FindAll(fact => fact is not { Kind: Fact.Record, Stream: Fact.Declared } || id.Records.Contains(fact.Name));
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

    /// <summary>Adds the facts and the release of this instance, and deletes the removed names and the oldest builds.</summary>
    public async Task UpdateAsync(List<Fact> own, bool addsRelease, CancellationToken cancellationToken)
    {
        var stored = await ReadAsync(cancellationToken).ConfigureAwait(false);
        var now = DateTime.UtcNow.ToString("O", CultureInfo.InvariantCulture);
        var build = WithTheseDeclarations(stored.Find(IsThisBuild) ?? new Fact(Fact.Build, id.Build, now));
        var removals = new Removals(release.Removed, stored, own);
        var added = addsRelease ? own.Append(build) : own;
        foreach (var fact in added.Concat(removals.Facts).Except(stored))
        {
            await ChangeAsync(fact.Field, fact.Text, cancellationToken).ConfigureAwait(false);
        }

        var removed = stored.Where(removals.Covers).Except(own);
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

    private Task<RedisResult> ChangeAsync(string field, string text, CancellationToken cancellationToken)
        => deployment.EvaluateAsync(RedisGroupDirectory.ChangeScript, [Key], [field, text], cancellationToken);
}
