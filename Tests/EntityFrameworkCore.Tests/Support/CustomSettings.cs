using System.Linq.Expressions;
using Microsoft.EntityFrameworkCore.Diagnostics;
using Microsoft.EntityFrameworkCore.Infrastructure;

namespace AspireRedis.EntityFrameworkCore.Tests.Support;

/// <summary>Settings that applications apply to all their entities, and thus to the outbox and the inbox.</summary>
public sealed class CustomSettings(ModelCustomizerDependencies dependencies) : RelationalModelCustomizer(dependencies)
{
    public static void Apply(DbContextOptionsBuilder options) => options
        .ReplaceService<IModelCustomizer, CustomSettings>()
        .UseLazyLoadingProxies()
        .UseQueryTrackingBehavior(QueryTrackingBehavior.NoTracking)
        .ConfigureWarnings(warnings => warnings.Default(WarningBehavior.Throw))
        .AddInterceptors(new Auditing());

    public override void Customize(ModelBuilder modelBuilder, DbContext context)
    {
        base.Customize(modelBuilder, context);
        modelBuilder.HasDefaultSchema(context.Database.IsNpgsql() ? "books" : null);
        foreach (var type in modelBuilder.Model.GetEntityTypes().ToList())
        {
            var entity = modelBuilder.Entity(type.ClrType);
            entity.Property<string>("Tenant").IsRequired();
            entity.Property<DateTime>("CreatedAt");
            entity.Property<bool>("IsDeleted");
            if (context.Database.IsNpgsql())
            {
                entity.Property<uint>("xmin").IsRowVersion();
            }

            // The tests can read their own rows. The library's rows are hidden, as from background work without a tenant.
            var isOwn = type.ClrType.Assembly == typeof(Ledger).Assembly;
            entity.HasQueryFilter("tenant", Filter(type.ClrType, "Tenant", isOwn ? "o'north" : ""));
            entity.HasQueryFilter("deleted", Filter(type.ClrType, "IsDeleted", false));
            foreach (var property in type.GetProperties())
            {
                property.SetColumnName(property.Name.ToLowerInvariant());
            }
        }

        modelBuilder.Entity<OutboxEvent>().Property(row => row.Error).HasMaxLength(20);
    }

    private static LambdaExpression Filter(Type entity, string column, object value)
    {
        var row = Expression.Parameter(entity);
        var stored = Expression.Call(typeof(EF), nameof(EF.Property), [value.GetType()], row, Expression.Constant(column));
        return Expression.Lambda(Expression.Equal(stored, Expression.Constant(value)), row);
    }

    private sealed class Auditing : SaveChangesInterceptor
    {
        public override InterceptionResult<int> SavingChanges(DbContextEventData eventData, InterceptionResult<int> result)
        {
            foreach (var entry in eventData.Context!.ChangeTracker.Entries())
            {
                if (entry.State == EntityState.Deleted)
                {
                    entry.State = EntityState.Modified;
                    entry.Property("IsDeleted").CurrentValue = true;
                }

                entry.Property("Tenant").CurrentValue = "o'north";
                entry.Property("CreatedAt").CurrentValue = DateTime.UnixEpoch;
            }

            return result;
        }

        public override ValueTask<InterceptionResult<int>> SavingChangesAsync(
            DbContextEventData eventData, InterceptionResult<int> result, CancellationToken cancellationToken = default)
            => new(SavingChanges(eventData, result));

        // Some libraries translate exceptions here. EF Core then skips later interceptors, and its own event.
        public override Task SaveChangesFailedAsync(DbContextErrorEventData eventData, CancellationToken cancellationToken = default)
            => Task.FromException(eventData.Exception);
    }
}
