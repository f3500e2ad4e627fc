using AspireRedis.Harness;
using AspireRedis.LocalServers;
using Npgsql;

namespace AspireRedis.Benchmarks;

/// <summary>The PostgreSQL servers of a peer: a primary, and optionally synchronous standbys.</summary>
internal sealed class PeerDatabase : IAsyncDisposable
{
    private readonly LocalPostgres _primary;
    private readonly List<LocalPostgres> _standbys = [];
    private readonly NpgsqlDataSource _connections;

    /// <param name="settings">The settings of each server, such as <c>jit=off</c>.</param>
    public PeerDatabase(params string[] settings)
    {
        _primary = new LocalPostgres(settings);
        _connections = NpgsqlDataSource.Create(ConnectionString);
    }

    public string ConnectionString => $"{_primary.ConnectionString};Database=postgres;SSL Mode=Disable;GSS Encryption Mode=Disable";

    public Task WaitUntilReadyAsync() => _primary.WaitUntilReadyAsync();

    /// <summary>Starts standbys, and makes each commit wait for all of them.</summary>
    public async Task AddStandbysAsync(int count)
    {
        for (var i = 0; i < count; i++)
        {
            var standby = _primary.StartReplica();
            _standbys.Add(standby);
            await standby.WaitUntilReadyAsync();
        }

        await QueryAsync($"alter system set synchronous_standby_names = '{count} (*)'");
        await QueryAsync("select pg_reload_conf()");
        await WaitUntilAsync(
            $"select count(*) = {count} from pg_stat_replication where sync_state = 'sync'",
            "the standbys are synchronous");
    }

    /// <summary>Repeats a query until it returns true, for at most five minutes.</summary>
    public Task WaitUntilAsync(string sql, string description)
    {
        return Poll.UntilAsync(async _ => await QueryAsync(sql) is true ? null : "not yet", TimeSpan.FromMinutes(5), description);
    }

    public async Task<object?> QueryAsync(string sql)
    {
        await using var command = _connections.CreateCommand(sql);
        return await command.ExecuteScalarAsync();
    }

    public async ValueTask DisposeAsync()
    {
        // PostgreSQL stops only after all clients have disconnected.
        await _connections.DisposeAsync();
        await _primary.DisposeAsync();
        foreach (var standby in _standbys)
        {
            await standby.DisposeAsync();
        }
    }
}
