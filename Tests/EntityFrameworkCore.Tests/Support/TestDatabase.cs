using Npgsql;

namespace AspireRedis.EntityFrameworkCore.Tests.Support;

/// <summary>The database of one test.</summary>
public sealed class TestDatabase(Action<DbContextOptionsBuilder> use, Action dispose) : IDisposable
{
    public static TestDatabase Sqlite()
    {
        var directory = new TemporaryDirectory();
        var connection = $"Data Source={Path.Combine(directory.Path, "test.db")};Pooling=false";
        return new TestDatabase(options => options.UseSqlite(connection), directory.Dispose);
    }

    public static TestDatabase On(PostgresFixture postgres)
    {
        if (Programs.ReasonToSkip(RequiredProgram.PostgreSql) is { } reason)
        {
            Assert.Skip(reason);
        }

        var connection = $"{postgres.ConnectionString};Database=test_{Guid.NewGuid():N}";
        return new TestDatabase(options => options.UseNpgsql(connection), () =>
        {
            // PostgreSQL stops only after all clients have disconnected.
            using var pooled = new NpgsqlConnection(connection);
            NpgsqlConnection.ClearPool(pooled);
        });
    }

    /// <summary>Returns the same database, for an application with <see cref="CustomSettings"/>.</summary>
    public TestDatabase WithCustomSettings() => new(use + CustomSettings.Apply, dispose);

    public void Use(DbContextOptionsBuilder options) => use(options);

    public void Dispose() => dispose();
}
