using Microsoft.EntityFrameworkCore;
using Microsoft.EntityFrameworkCore.Infrastructure;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.EntityFrameworkCore;

/// <summary>Adds the library's interceptors to each context of the application, and its outbox to each context that has one.</summary>
/// <remarks>
/// It is registered as an open generic type. A test that replaces the database removes the registrations of its context's
/// closed type, and must neither find this one among them nor lose it.
/// </remarks>
internal sealed class ContextConfiguration<TContext> : IDbContextOptionsConfiguration<TContext>
    where TContext : DbContext
{
    public void Configure(IServiceProvider serviceProvider, DbContextOptionsBuilder optionsBuilder)
    {
        optionsBuilder.AddInterceptors(TransactionInterceptor.Instance, SaveGuard.Instance, SavedDataInterceptor.Instance);
        if (serviceProvider.GetService<Outbox<TContext>>() is { } outbox)
        {
            ((IDbContextOptionsBuilderInfrastructure)optionsBuilder).AddOrUpdateExtension(new OutboxOptionsExtension(outbox));
        }
    }
}
