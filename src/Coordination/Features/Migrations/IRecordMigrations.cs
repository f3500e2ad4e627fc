namespace AspireRedis.Coordination;

/// <summary>Shows the migrations that apply a new index, a removed index or a new version to existing records.</summary>
/// <remarks>
/// Migrations start and continue by themselves; see docs/guides/migrations.md. The list also has each projection that is being built, or
/// that cannot apply an event. Safe for concurrent use.
/// </remarks>
public interface IRecordMigrations
{
    /// <summary>Returns a status for each record type whose stored records do not match the declaration in this instance.</summary>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>The unfinished migrations; an empty list if all have finished.</returns>
    /// <exception cref="RedisUnavailableException">No primary was available in time.</exception>
    Task<IReadOnlyList<MigrationStatus>> ListAsync(CancellationToken cancellationToken = default);
}
