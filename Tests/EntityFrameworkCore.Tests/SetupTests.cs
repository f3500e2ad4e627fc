using AspireRedis.Testing;
using Microsoft.EntityFrameworkCore.Infrastructure;
using Microsoft.EntityFrameworkCore.Metadata;
using Microsoft.EntityFrameworkCore.Migrations;
using Microsoft.EntityFrameworkCore.Migrations.Operations;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;

namespace AspireRedis.EntityFrameworkCore.Tests;

[Trait("Speed", "Fast")]
public sealed class SetupTests
{
    [Fact]
    public void Migration_creates_the_tables_without_a_connection_to_Redis()
    {
        var services = new ServiceCollection().AddDbContext<Ledger>(options => options.UseSqlite());
        services.AddRedisCoordinationCore().AddOutboxAndInbox<Ledger>("ledger");
        using var provider = services.BuildServiceProvider();
        var ledger = provider.GetRequiredService<Ledger>();
        var model = ledger.GetService<IDesignTimeModel>().Model.GetRelationalModel();

        var operations = ledger.GetService<IMigrationsModelDiffer>().GetDifferences(null, model);

        Assert.Equal(
            ["Counters", "Notes", "redis_inbox", "redis_outbox", "redis_outbox_locks"],
            operations.OfType<CreateTableOperation>().Select(table => table.Name).Order(StringComparer.Ordinal));
    }

    [Theory]
    [InlineData("single")]
    [InlineData("first")]
    [InlineData("all")]
    [InlineData("with the options")]
    public async Task Test_can_replace_PostgreSQL_with_SQLite_and_keeps_the_outbox(string removed)
    {
        using var database = TestDatabase.Sqlite();
        var builder = TestHost.CreateBuilder();
        var services = builder.Services.AddDbContext<Ledger>(options => options.UseNpgsql());
        services.AddRedisCoordinationCore().NamedAfterHost().AddOutboxAndInbox<Ledger>("ledger").AddHandler<Numbered, NoteHandler>("notes");

        _ = removed switch
        {
            "single" => (object)services.Remove(services.Single(IsConfiguration)),
            "first" => services.Remove(services.First(IsConfiguration)),
            "all" => services.RemoveAll<IDbContextOptionsConfiguration<Ledger>>(),
            _ => services.RemoveAll<IDbContextOptionsConfiguration<Ledger>>().RemoveAll<DbContextOptions<Ledger>>(),
        };
        services.UseInMemoryRedis().AddDbContext<Ledger>(database.Use);
        using var host = builder.Build();
        await using var scope = host.Services.CreateAsyncScope();
        var ledger = scope.ServiceProvider.GetRequiredService<Ledger>();
        await ledger.Database.EnsureCreatedAsync();
        await host.StartAsync();
        ledger.Publish(new Numbered("a", 1));
        await ledger.SaveChangesAsync();
        await host.Services.GetRequiredService<InMemoryRedis>().WaitUntilIdleAsync();
        await host.StopAsync();

        Assert.Equal(1, (await ledger.Notes.SingleAsync()).Number);

        static bool IsConfiguration(ServiceDescriptor service) => service.ServiceType == typeof(IDbContextOptionsConfiguration<Ledger>);
    }

    [Fact]
    public void Provider_that_is_not_relational_is_refused_by_name()
    {
        var services = new ServiceCollection().AddDbContext<Ledger>(
            options => ((IDbContextOptionsBuilderInfrastructure)options).AddOrUpdateExtension(new DocumentProvider()));
        services.AddRedisCoordinationCore().AddOutboxAndInbox<Ledger>("ledger");
        using var provider = services.BuildServiceProvider();

        var refusal = Assert.Throws<InvalidOperationException>(() => provider.GetRequiredService<Ledger>().Model);

        Assert.Matches($"Ledger .* provider is {typeof(DocumentProvider).Assembly.GetName().Name}.* SQLite", refusal.Message);
    }

    [Fact]
    public void Context_without_an_outbox_is_rejected()
    {
        using var ledger = new Ledger(new DbContextOptionsBuilder<Ledger>().UseSqlite().Options);

        var rejection = Assert.Throws<InvalidOperationException>(() => ledger.Publish(new Said("nowhere")));

        Assert.Contains("AddOutboxAndInbox<Ledger>", rejection.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void Context_and_name_can_have_only_one_outbox()
    {
        var redis = new ServiceCollection().AddRedisCoordinationCore().AddOutboxAndInbox<Ledger>("ledger");

        Assert.Throws<ArgumentException>(() => redis.AddOutboxAndInbox<Ledger>("other"));
        Assert.Throws<ArgumentException>(() => redis.AddOutboxAndInbox<DbContext>("ledger"));
    }

    [Fact]
    public void Option_out_of_range_is_rejected_by_name()
    {
        var redis = new ServiceCollection().AddRedisCoordinationCore();

        Assert.Throws<ArgumentOutOfRangeException>(
            "MaxLag", () => redis.AddOutboxAndInbox<Ledger>("ledger", options => options.MaxLag = TimeSpan.Zero));
    }

    private sealed class NoteHandler(Ledger ledger) : IEventHandler<Numbered>
    {
        public Task HandleAsync(Numbered message, EventContext context, CancellationToken cancellationToken)
            => App.NoteAsync(message, context, ledger);
    }

    /// <summary>Stands for a provider such as EF Core's in-memory database.</summary>
    private sealed class DocumentProvider : IDbContextOptionsExtension
    {
        public DbContextOptionsExtensionInfo Info => new ProviderInfo(this);

        public void ApplyServices(IServiceCollection services) => new EntityFrameworkServicesBuilder(services).TryAddCoreServices();

        public void Validate(IDbContextOptions options)
        {
        }
    }

    private sealed class ProviderInfo(IDbContextOptionsExtension extension) : DbContextOptionsExtensionInfo(extension)
    {
        public override bool IsDatabaseProvider => true;

        public override string LogFragment => "";

        public override int GetServiceProviderHashCode() => 0;

        public override bool ShouldUseSameServiceProvider(DbContextOptionsExtensionInfo other) => other is ProviderInfo;

        public override void PopulateDebugInfo(IDictionary<string, string> debugInfo)
        {
        }
    }
}
