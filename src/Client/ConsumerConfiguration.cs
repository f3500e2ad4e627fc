using AspireRedis.Coordination;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Client;

/// <summary>Provides extension methods that bind the options of consumer groups and streams to the configuration.</summary>
public static class ConsumerConfiguration
{
    /// <summary>
    /// Binds the options of a consumer group to the section <c>Consumer</c>, and then to <c>Consumer:GROUP</c>, which takes precedence.
    /// Examples are <c>Consumer:MaxConcurrency</c> and <c>Consumer:mailers:MaxDeliveries</c>. Options that are in neither section keep
    /// their values.
    /// </summary>
    /// <remarks>
    /// <c>Consumer:Name</c> is the name of the consumer. Give each instance of the service a name that stays the same after a restart, such
    /// as the pod name in a StatefulSet. After a restart, the instance then immediately continues with its pending entries.
    /// </remarks>
    /// <param name="options">
    /// The options. Set <see cref="ConsumerGroupOptions.Group"/> before this call, because the configuration does not set it.
    /// </param>
    /// <param name="provider">The service provider that <c>AddConsumerGroup</c> passes to its callback.</param>
    /// <exception cref="ArgumentException"><see cref="ConsumerGroupOptions.Group"/> is empty.</exception>
    /// <exception cref="InvalidOperationException">A value cannot be converted. The message names its key.</exception>
    public static void BindConsumer(this ConsumerGroupOptions options, IServiceProvider provider)
    {
        ArgumentNullException.ThrowIfNull(options);
        ArgumentNullException.ThrowIfNull(provider);
        ArgumentException.ThrowIfNullOrWhiteSpace(options.Group);
        var group = options.Group;
        var section = provider.GetRequiredService<IConfiguration>().GetSection("Consumer");
        section.Bind(options);
        section.GetSection(group).Bind(options);
        options.Consumer = section["Name"] ?? options.Consumer;
        options.Group = group;
    }

    /// <summary>
    /// Binds the options to the section <c>Streams</c>. <c>Streams:RetentionPeriod</c> is the time for which a stream keeps entries that
    /// every group has processed. <c>Streams:DeadLetterRetentionPeriod</c> is the time for which it keeps dead letters. If a setting is
    /// missing, these entries are kept forever.
    /// </summary>
    /// <param name="options">The options.</param>
    /// <param name="provider">The service provider that <c>AddStreamRetention</c> passes to its callback.</param>
    /// <exception cref="InvalidOperationException">A value cannot be converted. The message names its key.</exception>
    public static void BindRetention(this StreamRetentionOptions options, IServiceProvider provider)
    {
        ArgumentNullException.ThrowIfNull(options);
        ArgumentNullException.ThrowIfNull(provider);
        provider.GetRequiredService<IConfiguration>().GetSection("Streams").Bind(options);
    }
}
