using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Queue;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Runs the projections that this instance declares.</summary>
internal sealed class ProjectionService : BackgroundService, IProjections, IHistoryFollower
{
    private readonly RedisStore _store;
    private readonly IConsumerGroups _groups;
    private readonly ILogger _logger;
    private readonly List<ProjectionKeeper> _keepers = [];
    private readonly Dictionary<RecordType, RowReader> _readers = [];

    /// <exception cref="InvalidOperationException">A declaration is invalid.</exception>
    public ProjectionService(RedisStore store, IBackendGroups groups, RegionRole region, ILogger<ProjectionService> logger)
    {
        _store = store;
        _groups = groups;
        _logger = logger;
        foreach (var rows in store.Records.All.Where(type => type.Policy is RowPolicy))
        {
            var projection = new Projection(store, rows, logger);
            _keepers.Add(new ProjectionKeeper(projection, groups, region));
            _readers.Add(rows, new RowReader(projection));
        }
    }

    public IReadOnlyList<Projection> All => _keepers.ConvertAll(keeper => keeper.Projection);

    /// <summary>Gets the consumer groups of all projections.</summary>
    public IEnumerable<GroupContext> Groups => _keepers.SelectMany(keeper => keeper.Groups);

    /// <summary>Gets the last known status of each projection that is being built or needs help.</summary>
    public IEnumerable<MigrationStatus> Unfinished => _keepers.Select(keeper => keeper.Status).OfType<MigrationStatus>();

    /// <summary>Does the same as <see cref="Unfinished"/>, but asks Redis.</summary>
    public async Task<IEnumerable<MigrationStatus>> ListAsync(CancellationToken cancellationToken)
    {
        var statuses = await Task.WhenAll(_keepers.Select(keeper => keeper.DescribeAsync(cancellationToken))).ConfigureAwait(false);
        return statuses.OfType<MigrationStatus>();
    }

    /// <inheritdoc cref="ProjectionKeeper.CheckAsync"/>
    public Task CheckAsync(CancellationToken cancellationToken)
        => Task.WhenAll(_keepers.Select(keeper => keeper.CheckAsync(cancellationToken)));

    public Task RebuildAsync<TRow>(CancellationToken cancellationToken = default)
        where TRow : class
    {
        var rows = _store.Records.Find(typeof(TRow));
        var keeper = _keepers.Find(candidate => candidate.Projection.Rows == rows)
            ?? throw new InvalidOperationException($"{typeof(TRow)} is not a projection of this service. Declare it with Projects.");
        return keeper.RebuildAsync(cancellationToken);
    }

    public Task<bool> DeleteAsync(string name, CancellationToken cancellationToken = default)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(name);
        if (name.Contains(RecordType.VersionMark, StringComparison.Ordinal))
        {
            throw new ArgumentException($"Omit the version from '{name}'. An unused version is deleted after an hour.", nameof(name));
        }

        if (_keepers.Exists(keeper => keeper.Projection.Rows.NameWithoutVersion == name))
        {
            throw new InvalidOperationException($"This instance still declares the projection '{name}'. Remove its declaration first.");
        }

        return new ProjectionVersions(_store, _groups, name, _logger).DeleteAllAsync(cancellationToken);
    }

    public RowReader ReaderOf(RecordType rows) => _readers[rows];

    public async Task CatchUpAsync(Type sourceType, string id, CancellationToken cancellationToken)
    {
        var source = _store.Records.Of(sourceType);

        // This refuses an invalid id. Otherwise, it would become a blocked record.
        _ = source.TagOf(id);

        List<Task<List<InvalidDataException>>> calls = [];
        foreach (var projection in _keepers.Select(keeper => keeper.Projection))
        {
            if (projection.Sources.FirstOrDefault(candidate => candidate.Type == source) is { } found)
            {
                calls.Add(Projector.CatchUpAsync(projection, found, [SourceRecord.Of(id)], MemoryReserve.IsAvailable, cancellationToken));
            }
        }

        if (calls.Count == 0)
        {
            throw new InvalidOperationException(
                $"No projection of this service reads '{source.Name}'. Pass the type that has the history, as in Projects<T>.");
        }

        var failures = await Task.WhenAll(calls).ConfigureAwait(false);
        if (failures.SelectMany(ofProjection => ofProjection).FirstOrDefault() is { } failure)
        {
            throw failure;
        }
    }

    protected override Task ExecuteAsync(CancellationToken stoppingToken)
        => Task.WhenAll(_keepers.Select(keeper => Background.Run(() => keeper.RunAsync(stoppingToken))));
}
