namespace AspireRedis.Coordination;

/// <summary>Shows the builds of projections together with the migrations, so that operators have one list.</summary>
internal sealed class MigrationsAndBuilds(RecordMigrations migrations, ProjectionService projections) : IRecordMigrations
{
    /// <summary>Gets the result of the last checks.</summary>
    public IReadOnlyList<MigrationStatus> Unfinished => [.. migrations.Unfinished, .. projections.Unfinished];

    public async Task<IReadOnlyList<MigrationStatus>> ListAsync(CancellationToken cancellationToken = default)
    {
        var ofRecords = await migrations.ListAsync(cancellationToken).ConfigureAwait(false);
        var ofProjections = await projections.ListAsync(cancellationToken).ConfigureAwait(false);
        return [.. ofRecords, .. ofProjections];
    }
}
