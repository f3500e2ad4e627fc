namespace AspireRedis.Coordination;

/// <summary>A list of the records in an index. Read it as a page, as a count, or with <c>await foreach</c>.</summary>
/// <remarks>
/// A query is immutable, and safe for concurrent use: each option returns a new query. Each read asks Redis again, and is not a
/// snapshot. A transaction would not notice that a list has changed, so a read throws inside one.
/// </remarks>
/// <typeparam name="T">The record type.</typeparam>
public class RecordQuery<T> : IAsyncEnumerable<KeyValuePair<string, T>>
    where T : class
{
    private const int DefaultPageSize = 100;

    internal RecordQuery(QueryTerms terms) => Terms = terms;

    private protected QueryTerms Terms { get; }

    /// <summary>Returns a query that lists the records in descending order.</summary>
    public RecordQuery<T> Descending() => new(Terms with { IsDescending = true });

    /// <summary>Returns a query that reads only one partition, so that it does not need the other shards.</summary>
    /// <param name="partition">The number of the partition, from 0.</param>
    /// <exception cref="ArgumentOutOfRangeException">The record type has no such partition.</exception>
    public RecordQuery<T> InPartition(int partition) => new(Terms.InPartition(partition));

    /// <summary>
    /// Returns a query that logs each unreadable record and leaves it out, instead of throwing. A page has their ids in
    /// <see cref="Page{T}.UnreadableIds"/>.
    /// </summary>
    public RecordQuery<T> SkipUnreadable() => new(Terms with { SkipsUnreadable = true });

    /// <summary>Returns a page of the ids and their records.</summary>
    /// <remarks>A page also ends when its records reach 16 MB, so only <see cref="Page{T}.Next"/> shows whether more follow.</remarks>
    /// <param name="count">The maximum number of records, from 1 to 1,000. The default is 100.</param>
    /// <param name="cursor"><see cref="Page{T}.Next"/> of this query's previous page; null for the first page.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="ArgumentException">The count or the cursor is invalid.</exception>
    /// <exception cref="InvalidDataException">A record is unreadable; see <see cref="SkipUnreadable"/>.</exception>
    /// <exception cref="InvalidOperationException">The index is not built yet, or the caller is the function of a transaction.</exception>
    /// <exception cref="RedisUnavailableException">No primary was available in time.</exception>
    public Task<Page<KeyValuePair<string, T>>> ToPageAsync(
        int count = DefaultPageSize,
        string? cursor = null,
        CancellationToken cancellationToken = default)
        => Terms.Store.ListAsync<T>(Terms, count, cursor, cancellationToken);

    /// <summary>Counts the records without listing them. Expired records do not count, but unreadable ones do.</summary>
    /// <remarks>
    /// Each partition is counted at its own moment. The cost does not depend on the result, with two exceptions: records whose time is
    /// very close to a bound are read, and so are some records for up to 15 s after others have expired.
    /// </remarks>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="InvalidOperationException">The index is not built yet, or the caller is the function of a transaction.</exception>
    /// <exception cref="RedisUnavailableException">No primary was available in time.</exception>
    public Task<long> CountAsync(CancellationToken cancellationToken = default) => Terms.Store.CountAsync(Terms, cancellationToken);

    /// <summary>Returns all ids and their records. It reads the next page only when the caller has reached it.</summary>
    /// <remarks>The caller may delete records meanwhile. A record whose sort key changes can be missed, or appear again.</remarks>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <inheritdoc cref="ToPageAsync" path="/exception"/>
    public async IAsyncEnumerator<KeyValuePair<string, T>> GetAsyncEnumerator(CancellationToken cancellationToken = default)
    {
        string? cursor = null;
        do
        {
            var page = await ToPageAsync(DefaultPageSize, cursor, cancellationToken).ConfigureAwait(false);
            foreach (var item in page.Items)
            {
                cancellationToken.ThrowIfCancellationRequested();
                yield return item;
            }

            cursor = page.Next;
        }
        while (cursor is not null);
    }
}

/// <summary>A list of the records in an index with a sort key, which bounds can restrict.</summary>
/// <inheritdoc cref="RecordQuery{T}" path="/remarks"/>
/// <typeparam name="T">The record type.</typeparam>
/// <typeparam name="TKey">The type of the sort keys.</typeparam>
public sealed class RecordQuery<T, TKey> : RecordQuery<T>
    where T : class
    where TKey : struct, IComparable
{
    internal RecordQuery(QueryTerms terms)
        : base(terms)
    {
    }

    /// <summary>Returns a query for those of these records whose sort key is greater than or equal to a bound.</summary>
    /// <param name="key">The lowest sort key to include.</param>
    /// <exception cref="ArgumentException">The bound is NaN.</exception>
    public RecordQuery<T, TKey> From(TKey key) => new(Terms with { Bounds = Terms.Bounds.NarrowFrom(key) });

    /// <summary>Returns a query for those of these records whose sort key is less than a bound.</summary>
    /// <param name="key">The lowest sort key to leave out.</param>
    /// <exception cref="ArgumentException">The bound is NaN.</exception>
    public RecordQuery<T, TKey> Before(TKey key) => new(Terms with { Bounds = Terms.Bounds.NarrowBefore(key) });

    /// <inheritdoc cref="RecordQuery{T}.Descending"/>
    public new RecordQuery<T, TKey> Descending() => new(Terms with { IsDescending = true });

    /// <inheritdoc cref="RecordQuery{T}.InPartition"/>
    public new RecordQuery<T, TKey> InPartition(int partition) => new(Terms.InPartition(partition));

    /// <inheritdoc cref="RecordQuery{T}.SkipUnreadable"/>
    public new RecordQuery<T, TKey> SkipUnreadable() => new(Terms with { SkipsUnreadable = true });
}
