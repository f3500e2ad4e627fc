using System.Text.RegularExpressions;

namespace AspireRedis.Coordination;

/// <summary>Refuses the names for which <see cref="RedisAccessRules"/> would grant the keys of another name.</summary>
internal static partial class AccessNames
{
    /// <summary>The words in the keys <c>NAME:KIND:TAG:ID</c> that belong to a type of records.</summary>
    public static readonly string[] KindsOfRecordKeys = ["catalog", "history", "id", "migration"];

    // The first parts of the keys that the library stores for all services.
    private static readonly string[] s_bookkeeping = ["commit", "fence", "group", "handled", "idempotency", "redis"];
    private static readonly string[] s_firstParts = [.. s_bookkeeping, "events", "index", "job", "leader", "lock", "ratelimit"];

    // The library appends these words to a name to form keys. It appends those of the second list after a stream's hash tag.
    private static readonly string[] s_laterParts = [.. KindsOfRecordKeys, "partitions", "retention", "commits"];
    private static readonly string[] s_partsAfterHashTag
        = ["dead", "erased", "copy", "schedule", "scheduled", "state", "queue"];

    /// <summary>Checks the beginnings of lock names, which may contain wildcards.</summary>
    public static void CheckPrefixes(string[] names)
    {
        CheckSyntax(names);
        Refuse(names, name => s_bookkeeping.Contains(name.TrimEnd(':')), "the keys of the library begin with it");
    }

    /// <summary>Checks names of any other kind.</summary>
    public static void Check(params string[] names)
    {
        CheckSyntax(names);
        Refuse(names, name => name.AsSpan().ContainsAny(@"*?[\"), "it contains a wildcard or a backslash");
        Refuse(names, name => name.Contains(RecordType.VersionMark, StringComparison.Ordinal), "the keys of a projection begin with it");
    }

    public static void CheckRecords(string[] names)
    {
        Check(names);
        Refuse(names, name => name.AsSpan().ContainsAny('{', '}'), "it contains a brace");
        Refuse(names, BeginsLikeLibraryKeys, "the keys of the library begin with it");
        Refuse(names, ContinuesShorterName, "the keys of a shorter name begin with it");
    }

    public static void CheckStreams(string[] names)
    {
        Check(names);
        Refuse(names, PartitionTag().IsMatch, "it is the key of a partition. Omit the hash tag");
        Refuse(names, name => BeginsLikeLibraryKeys(name) && !HasStreamPrefix(name), "the keys of the library begin with it");
        Refuse(names, ContinuesShorterName, "the keys of a shorter name begin with it");
    }

    /// <summary>Checks the name <c>PREFIX:NAME</c> of a stream that also has the keys <c>PREFIX:NAME:KIND:TAG:ID</c>.</summary>
    public static void CheckStreamWithKinds(string stream, string[] kinds)
        => Refuse([stream], name => name.Split(':').Skip(2).Any(kinds.Contains), "the keys of a shorter name begin with it");

    public static void CheckGroup(string name)
    {
        Check(name);
        Refuse([name], IsOfJobs, "it belongs to a job");
    }

    public static void CheckLeaders(params string[] names)
    {
        Check(names);
        Refuse(names, name => LeaseKeys.FindFault($"leader:{name}") is not null, "no leader service can have it");
    }

    public static void CheckPolicies(string[] names)
    {
        Check(names);
        Refuse(names, name => name.Contains(':', StringComparison.Ordinal), "it contains a colon");
        Refuse(names, Queue.GroupLimits.Policies.Contains, "the limits of all consumer groups use it");
    }

    private static void CheckSyntax(string[] names)
    {
        ArgumentNullException.ThrowIfNull(names);
        Refuse(names, string.IsNullOrEmpty, "it is empty");
        Refuse(names, name => name.Any(c => char.IsWhiteSpace(c) || c is '(' or ')'), "it contains a space or a parenthesis");
    }

    private static void Refuse(string[] names, Func<string, bool> isInvalid, string reason)
    {
        foreach (var name in names)
        {
            if (isInvalid(name))
            {
                throw new ArgumentException($"An ACL rule cannot have the name '{name}', because {reason}.", nameof(names));
            }
        }
    }

    private static bool BeginsLikeLibraryKeys(string name) => s_firstParts.Contains(name.Split(':')[0]) || IsOfJobs(name);

    private static bool HasStreamPrefix(string name) => name.Split(':')[0] == "events";

    private static bool IsOfJobs(string name) => name.StartsWith(RecordType.JobPrefix, StringComparison.Ordinal);

    /// <summary>Returns true for a name such as <c>order:history</c>, whose keys would overlap with those of <c>order</c>.</summary>
    private static bool ContinuesShorterName(string name)
    {
        var parts = name.Split(':');
        var laterParts = parts.Skip(HasStreamPrefix(name) ? 2 : 1);
        var partsAfterHashTag = parts.SkipWhile(part => !part.Contains('}', StringComparison.Ordinal));
        return laterParts.Any(s_laterParts.Contains) || partsAfterHashTag.Any(s_partsAfterHashTag.Contains);
    }

    [GeneratedRegex(@":\{(default\}|[^}]*:)")]
    private static partial Regex PartitionTag();
}
