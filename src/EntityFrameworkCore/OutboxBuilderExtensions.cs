using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Queue;
using AspireRedis.EntityFrameworkCore;
using Microsoft.EntityFrameworkCore;
using Microsoft.EntityFrameworkCore.Infrastructure;
using Microsoft.EntityFrameworkCore.Metadata.Builders;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace AspireRedis.Coordination;

/// <summary>Provides the two calls that set up an outbox and an inbox. See docs/guides/sql.md.</summary>
public static class OutboxBuilderExtensions
{
    /// <summary>
    /// Lets a <see cref="DbContext"/> publish events and store final commits. Adds the relay, which runs on
    /// one instance at a time, and the health check <c>outbox:NAME</c> with the tag <c>ready</c>.
    /// </summary>
    /// <typeparam name="TContext">The context. Register it as a service, before or after this call.</typeparam>
    /// <param name="redis">The Redis deployment to which the events are published.</param>
    /// <param name="name">
    /// The name of the outbox. It must be the same on all instances, and differ from that of any other outbox.
    /// </param>
    /// <param name="configure">Configures the options; null for the defaults.</param>
    /// <exception cref="ArgumentException">
    /// The name is empty or already used, the context already has an outbox, or an option is out of range.
    /// </exception>
    public static RedisCoordinationBuilder AddOutboxAndInbox<TContext>(
        this RedisCoordinationBuilder redis, string name, Action<OutboxOptions>? configure = null)
        where TContext : DbContext
    {
        ArgumentNullException.ThrowIfNull(redis);
        ArgumentException.ThrowIfNullOrWhiteSpace(name);
        var options = new OutboxOptions();
        configure?.Invoke(options);
        options.Validate();

        var services = redis.Services;
        if (services.Any(service => service.ServiceType == typeof(Outbox<TContext>)))
        {
            throw new ArgumentException($"{typeof(TContext).Name} already has an outbox.", nameof(name));
        }

        var relay = $"outbox:{name}";
        redis.AddLeaderService<OutboxRelay<TContext>>(relay, lease =>
        {
            lease.Ttl = options.LeaseTtl;

            // Each commit of the relay checks the lease, so the lease itself need not wait for the replicas.
            lease.Durability = Durability.Memory;
        });
        redis.Configure(coordination =>
        {
            coordination.Release.AddOutbox(name, relay);
            coordination.Release.Comparisons.Add(provider
                => new Comparison($"the outbox '{name}'", token => RowSecurity.FindProblemsAsync(OutboxOf(provider), token)));
        });
        services.AddSingleton(provider => new Outbox<TContext>(name, options, redis.ConnectionName, provider));
        services.AddSingleton<IOutbox>(OutboxOf);
        services.TryAddSingleton<IWorkObserver, ObservedWork.Observer>();
        services.AddSingleton<IInbox>(provider => OutboxOf(provider).Inbox);
        services.TryAddEnumerable(ServiceDescriptor.Singleton(typeof(IDbContextOptionsConfiguration<>), typeof(ContextConfiguration<>)));
        var health = services.AddHealthChecks();
        if (DocumentGenerator.IsRunning)
        {
            return redis;
        }

        services.AddHostedService<OutboxMonitor<TContext>>();
        health.Add(new HealthCheckRegistration(
            $"outbox:{name}", provider => new OutboxHealthCheck(OutboxOf(provider)), HealthStatus.Degraded, ["ready"]));
        return redis;

        static Outbox OutboxOf(IServiceProvider provider) => provider.GetRequiredService<Outbox<TContext>>();
    }

    /// <summary>
    /// Adds the tables <c>redis_outbox</c>, <c>redis_outbox_locks</c> and <c>redis_inbox</c> to an EF Core model.
    /// </summary>
    /// <param name="model">The builder that <c>OnModelCreating</c> receives.</param>
    public static ModelBuilder AddOutboxAndInbox(this ModelBuilder model)
    {
        ArgumentNullException.ThrowIfNull(model);
        var events = AddTable<OutboxEvent>(model, "redis_outbox");
        events.HasIndex(row => new { row.KeyHash, row.RetryAt });

        // This overrides an application's conventions for the length of all strings.
        const int Unlimited = -1;
        foreach (var column in new[] { "Outbox", "Stream", "Content", "Error" })
        {
            events.Property(column).HasMaxLength(Unlimited).HasColumnType(null);
        }

        AddTable<OutboxLock>(model, "redis_outbox_locks").Property(row => row.Id).ValueGeneratedNever();
        var marks = AddTable<InboxMark>(model, "redis_inbox");
        marks.HasIndex(mark => mark.HandledAt);
        marks.Property(mark => mark.Result).HasMaxLength(Unlimited).HasColumnType(null);
        return model;
    }

    private static EntityTypeBuilder<T> AddTable<T>(ModelBuilder model, string name)
        where T : class
        => model.Entity<T>().ToTable(name).HasChangeTrackingStrategy(ChangeTrackingStrategy.Snapshot);
}
