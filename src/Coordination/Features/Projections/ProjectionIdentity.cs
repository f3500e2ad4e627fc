using System.Security.Cryptography;
using System.Text;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Decides whether the rows of a build belong to this instance's declaration. Safe for concurrent use.</summary>
/// <remarks>
/// The outline lists the JSON of the rows, their indexes, and the projected events. Each <see cref="BuildState"/> has only its hash,
/// because each read of a row parses that value. The outline itself has a key of its own, and only explains a difference.
/// </remarks>
internal sealed class ProjectionIdentity
{
    private static readonly RedisTransactionOptions s_evenIfFull = new() { EvenIfFull = true };

    private readonly Projection _projection;
    private readonly string[] _outline;
    private readonly string _hash;
    private readonly string _checksum;

    public ProjectionIdentity(Projection projection)
    {
        _projection = projection;
        var properties = JsonOutline.Of(Rows.Schema.Json).Select(line => $"the property {line}");
        var indexes = Rows.Options.Indexes.Values.Select(index => $"the index {index.Label}");
        var events = projection.Sources.SelectMany(source => source.Outline);
        _outline = [.. properties.Concat(indexes).Concat(events).Order(StringComparer.Ordinal)];
        _hash = HashOf(_outline);
        _checksum = HashOf(projection.Sources.Select(source => source.ChecksumText).Prepend(Rows.Shape));
    }

    private RecordType Rows => _projection.Rows;

    private string Mismatch => $"The projection '{Rows.Name}' has other events, properties or indexes than its rows. {RemedyFor(Rows)}";

    public static string RemedyFor(RecordType rows)
        => $"Add .Version({rows.Options.Version + 1}) to Record<{rows.Schema.Json.Type.Name}>, which builds new rows.";

    /// <summary>Returns true if the rows belong to code that has the same version, but another declaration.</summary>
    public bool IsOutdated(BuildState? build)
    {
        if (build is null or { Phase: BuildPhase.Removing })
        {
            return false;
        }

        if (build.Identity is not null)
        {
            return build.Identity != _hash;
        }

        // The checksum depends on the compiled module of each converter, so no other release can reproduce it.
        return build.Checksum != _checksum && !Rows.Schema.HasCustomConverter;
    }

    public void ThrowIfOutdated(BuildState? build)
    {
        if (IsOutdated(build))
        {
            throw new InvalidOperationException(Mismatch);
        }
    }

    /// <summary>Describes how this code differs from the rows of an outdated build, and names the remedy.</summary>
    public async Task<string> DescribeDifferenceAsync(BuildState build, CancellationToken cancellationToken)
    {
        if (build.Identity is null)
        {
            return $"{Mismatch} If only a class was renamed or moved, first release the update of the library alone.";
        }

        var stored = await _projection.Store.Storage.ReadAsync(_projection.Keys.Outline, cancellationToken).ConfigureAwait(false);
        if (stored.Value is not { } text)
        {
            return Mismatch;
        }

        var ofRows = Encoding.UTF8.GetString(text.Span).Split('\n');
        var added = _outline.Except(ofRows).Select(line => $"adds {line}");
        var dropped = ofRows.Except(_outline).Select(line => $"drops {line}");

        // A second function for an event only repeats a line.
        var changes = string.Join(", ", added.Concat(dropped).DefaultIfEmpty("has another number of functions for an event"));
        return $"The projection '{Rows.Name}' differs from its rows: this code {changes}. {RemedyFor(Rows)}";
    }

    /// <summary>Returns a new build for this code.</summary>
    public BuildState CreateBuild() => BuildState.New(BuildPhase.Clearing, _checksum) with { Identity = _hash };

    /// <summary>Stores the outline of a build, after its earlier keys have been deleted.</summary>
    public Task StoreOutlineAsync(BuildState build, CancellationToken cancellationToken)
        => TryStoreAsync(Rows.Layout.Tags[0], build, cancellationToken);

    /// <summary>Stores the identity in each partition whose state lacks it, because version 0.2 of the library has written it.</summary>
    public async Task AdoptAsync(BuildState build, CancellationToken cancellationToken)
    {
        var tags = Rows.Layout.Tags;
        var states = await Task.WhenAll(tags.Select(tag => _projection.Builds.ReadAsync(tag, cancellationToken))).ConfigureAwait(false);

        // The first partition decides between two releases that adopt the rows at the same time.
        foreach (var tag in tags.Where((_, number) => states[number] is { Identity: null }))
        {
            if (!await TryStoreAsync(tag, build, cancellationToken).ConfigureAwait(false))
            {
                return;
            }
        }

        if (build.Identity is null && build.Checksum != _checksum)
        {
            _projection.Logger.LogWarning(
                "The rows of {Projection} have a JSON converter, and were adopted without a comparison. "
                + "If this release changes their events, properties or indexes, rebuild them.",
                Rows.Name);
        }
    }

    private static string HashOf(IEnumerable<string> lines) => Convert.ToHexStringLower(SHA256.HashData(ToBytes(lines)), 0, 8);

    private static byte[] ToBytes(IEnumerable<string> lines) => Encoding.UTF8.GetBytes(string.Join('\n', lines));

    /// <returns>false if the partition has another build, or if other code has adopted it.</returns>
    private Task<bool> TryStoreAsync(string tag, BuildState build, CancellationToken cancellationToken)
    {
        return _projection.Store.RunSystemAsync(RunAsync, s_evenIfFull, cancellationToken);

        async Task<bool> RunAsync(Transaction tx)
        {
            var current = await _projection.Builds.ReadAsync(tx, tag).ConfigureAwait(false);
            if (current?.Id != build.Id || IsOutdated(current))
            {
                return false;
            }

            tx.Write(_projection.Keys.StateOf(tag), ProjectionJson.ToBytes(current with { Identity = _hash }));
            if (tag == Rows.Layout.Tags[0])
            {
                tx.Write(_projection.Keys.Outline, ToBytes(_outline));
            }

            return true;
        }
    }
}
