using Npgsql;
using Xunit;

namespace AspireRedis.Harness;

/// <summary>A PostgreSQL server with an empty data directory.</summary>
public sealed class PostgresFixture : IAsyncLifetime
{
    private readonly LocalPostgres _server = new("fsync=off");

    public string ConnectionString => _server.ConnectionString;

    public async ValueTask InitializeAsync()
    {
        // xUnit creates a fixture even if it skips all of its tests.
        if (Programs.ReasonToSkip(RequiredProgram.PostgreSql) is null)
        {
            await _server.WaitUntilReadyAsync();
        }
    }

    /// <summary>Runs a statement and returns the first column of the first row.</summary>
    public async Task<object?> ExecuteAsync(string database, string sql)
    {
        // PostgreSQL stops only after all clients have disconnected, so the connection must not stay in a pool.
        await using var connection = new NpgsqlConnection($"{ConnectionString};Database={database};Pooling=false");
        await connection.OpenAsync();
        await using var command = new NpgsqlCommand(sql, connection);
        return await command.ExecuteScalarAsync();
    }

    public async ValueTask DisposeAsync() => await _server.DisposeAsync();
}
