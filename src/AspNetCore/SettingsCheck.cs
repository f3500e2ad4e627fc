using AspireRedis.Coordination;
using AspireRedis.Coordination.Common;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.Options;

namespace AspireRedis.AspNetCore;

/// <summary>Stops the start of the host if a value is invalid, or a section that only this library reads has an unknown key.</summary>
/// <remarks>The sections <c>Redis</c> and <c>Consumer</c> may have unknown keys, because an application may use them too.</remarks>
internal sealed class SettingsCheck(
    IConfiguration configuration,
    IEnumerable<DeploymentId> deployments,
    ConsumerSettings consumers) : IValidateOptions<RedisCoordinationSettings>
{
    public ValidateOptionsResult Validate(string? name, RedisCoordinationSettings options)
    {
        // Some options are first read long after the start, for example by a health check.
        foreach (var (path, type) in ListSections().Append((ConsumerSettings.Section, typeof(ConsumerGroupOptions))))
        {
            KnownSettings.Bind(configuration, path, Activator.CreateInstance(type)!);
        }

        // One section can have two purposes, for example if a group is named 'health'.
        var sections = ListSections().ToLookup(section => section.Path, section => section.Options, StringComparer.OrdinalIgnoreCase);
        var paths = sections.Select(section => section.Key).ToList();
        var errors = sections
            .SelectMany(section => KnownSettings.FindErrors(configuration.GetSection(section.Key), section.Distinct(), paths))
            .ToList();
        return errors.Count == 0 ? ValidateOptionsResult.Success : ValidateOptionsResult.Fail(errors);
    }

    private IEnumerable<(string Path, Type Options)> ListSections()
    {
        yield return ("Consumer:Health", typeof(ConsumerHealthOptions));
        yield return ("Redis:DurableWriter", typeof(DurableWriterOptions));
        yield return ("Redis:Health", typeof(ServerHealthOptions));
        foreach (var id in deployments)
        {
            yield return ($"Redis:{id.Name}:DurableWriter", typeof(DurableWriterOptions));
            yield return ($"Redis:{id.Name}:Health", typeof(ServerHealthOptions));
        }

        foreach (var path in consumers.ListGroups().Distinct().SelectMany(consumers.PathsOf))
        {
            yield return (path, typeof(ConsumerGroupOptions));
        }
    }
}
