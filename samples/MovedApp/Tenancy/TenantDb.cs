using Microsoft.EntityFrameworkCore;

namespace MovedApp;

internal abstract class TenantRow
{
    public int Id { get; init; }

    public required string Tenant { get; init; }
}

/// <summary>A context that shows only the rows of the tenant for which it was created.</summary>
internal abstract class TenantDb(DbContextOptions options) : DbContext(options)
{
    private readonly string? _tenant = Caller.Current?.Tenant;

    protected void FilterByTenant<TRow>(ModelBuilder modelBuilder)
        where TRow : TenantRow
        => modelBuilder.Entity<TRow>().HasQueryFilter(row => row.Tenant == _tenant);
}
