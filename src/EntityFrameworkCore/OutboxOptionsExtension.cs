using AspireRedis.Coordination.Common;
using Microsoft.EntityFrameworkCore.Diagnostics;
using Microsoft.EntityFrameworkCore.Infrastructure;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.EntityFrameworkCore;

/// <summary>Adds the outbox to EF Core's own services, which are disposed or reset together with their context.</summary>
internal sealed class OutboxOptionsExtension(Outbox outbox) : IDbContextOptionsExtension
{
    public Outbox Outbox => outbox;

    public DbContextOptionsExtensionInfo Info => field ??= new ExtensionInfo(this);

    public void ApplyServices(IServiceCollection services)
    {
        services.AddScoped(QuietLoggerFactory.Create);
        services.AddScoped<PendingEvents>();
        services.AddScoped<IResettableService, PendingEvents>(provider => provider.GetRequiredService<PendingEvents>());

        // As a service, it runs before the application's interceptors, which could hide a failure from it by throwing.
        services.AddSingleton<IInterceptor, SaveInterceptor>();
    }

    public void Validate(IDbContextOptions options)
    {
        var provider = options.Extensions.FirstOrDefault(extension => extension.Info.IsDatabaseProvider);
        if (provider is null or RelationalOptionsExtension)
        {
            return;
        }

        throw Misuse.Create(
            $"{outbox.ContextType.Name} has an outbox and an inbox, which need the transactions of a relational database, but its "
            + $"provider is {provider.GetType().Assembly.GetName().Name}. In a test, use SQLite with a file.");
    }

    private sealed class ExtensionInfo(IDbContextOptionsExtension extension) : DbContextOptionsExtensionInfo(extension)
    {
        public override bool IsDatabaseProvider => false;

        public override string LogFragment => "RedisOutbox ";

        public override int GetServiceProviderHashCode() => 0;

        public override bool ShouldUseSameServiceProvider(DbContextOptionsExtensionInfo other) => other is ExtensionInfo;

        public override void PopulateDebugInfo(IDictionary<string, string> debugInfo)
        {
        }
    }
}
