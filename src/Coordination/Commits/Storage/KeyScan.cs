using System.Globalization;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Finds the keys of a record type on one primary after another. Any instance can continue from a cursor.</summary>
internal sealed class KeyScan(RedisDeployment deployment, PartitionLayout layout)
{
    /// <summary>The cursor with which a SCAN begins and ends.</summary>
    public const string Start = "0";

    private readonly RedisPrimary[] _primaries = [.. layout.Tags.Select(tag => deployment.PrimaryOf(tag)).Distinct()];

    /// <summary>Examines about <paramref name="count"/> keys of a primary, and returns the strings that match a pattern.</summary>
    public static async Task<Page<string>> ScanAsync(
        RedisPrimary primary, string pattern, string cursor, int count, CancellationToken cancellationToken)
    {
        object[] arguments = [cursor, "MATCH", pattern, "COUNT", count, "TYPE", "string"];
        try
        {
            var reply = await primary.QueryAsync("SCAN", arguments, cancellationToken).ConfigureAwait(false);
            var next = (string)reply[0]!;
            return new((string[])reply[1]!, next == Start ? null : next);
        }
        catch (RedisServerException e) when (e.Kind == RedisErrorKind.NoPermission)
        {
            throw new InvalidOperationException("The Redis user may not run SCAN. Add ListsKeys() to its rules.", e);
        }
    }

    /// <inheritdoc cref="IStorage.ScanAsync"/>
    public async Task<Page<string>> ReadPageAsync(string? cursor, int count, CancellationToken cancellationToken)
    {
        // A cursor is the number of a primary, and the cursor of its SCAN.
        var parts = (cursor ?? "0 0").Split(' ');
        var number = int.Parse(parts[0], CultureInfo.InvariantCulture);
        if (number >= _primaries.Length)
        {
            return new([], null);
        }

        var escaped = layout.Name.Select(character => char.IsAscii(character) ? $"\\{character}" : $"{character}");
        var page = await ScanAsync(_primaries[number], string.Concat(escaped) + ":{*", parts[1], count, cancellationToken)
            .ConfigureAwait(false);
        return new(page.Items, page.Next is null ? $"{number + 1} {Start}" : $"{number} {page.Next}");
    }

    /// <inheritdoc cref="IStorage.IdentifyServersAsync"/>
    public async Task<string> IdentifyServersAsync(CancellationToken cancellationToken)
    {
        List<string?> parts = [];
        foreach (var primary in _primaries)
        {
            // A server gets a new replication id whenever it starts as a primary, or is promoted.
            var (_, info) = await primary.InfoAsync("replication", cancellationToken).ConfigureAwait(false);
            parts.Add(NodeFields.OfInfo(info).Find("master_replid"));
            parts.AddRange(await primary.Source.IdentifySlotsAsync(cancellationToken).ConfigureAwait(false));
        }

        return string.Join(' ', parts);
    }
}
