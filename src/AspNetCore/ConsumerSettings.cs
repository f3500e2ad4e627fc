using AspireRedis.Coordination;
using AspireRedis.Coordination.Common;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.Options;

namespace AspireRedis.AspNetCore;

/// <summary>
/// Binds the options of a consumer group to the section <c>Consumer</c>, and then to <c>Consumer:GROUP</c>.
/// </summary>
internal sealed class ConsumerSettings(
    IConfiguration configuration,
    IEnumerable<DeploymentId> deployments,
    IOptionsMonitor<RedisCoordinationOptions> declarations) : IPostConfigureOptions<ConsumerGroupOptions>
{
    public const string Section = "Consumer";

    /// <summary>Returns the names of the options of all groups that have handlers.</summary>
    public IEnumerable<string> ListGroups()
        => deployments.SelectMany(id => declarations.Get(id.Name).Handlers.Select(handler => id.OptionsNameOf(handler.Group)));

    public IEnumerable<string> PathsOf(string group)
        => KnownSettings.SectionsOf(group, ListGroups()).Select(name => $"{Section}:{name}");

    public void PostConfigure(string? name, ConsumerGroupOptions options)
    {
        foreach (var path in PathsOf(name ?? "").Prepend(Section))
        {
            // The binder also sets each property that has no setting, which would make the default count as configured.
            var concurrency = options.ConfiguredConcurrency;
            var effective = options.MaxConcurrency;
            KnownSettings.Bind(configuration, path, options);
            var hasSetting = !string.IsNullOrWhiteSpace(configuration.GetSection(path)[nameof(options.MaxConcurrency)]);
            if (!hasSetting && options.MaxConcurrency == effective)
            {
                options.ConfiguredConcurrency = concurrency;
            }
        }
    }
}
