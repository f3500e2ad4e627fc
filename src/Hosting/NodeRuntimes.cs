using Aspire.Hosting;
using AspireRedis.Hosting.Containers;
using AspireRedis.Hosting.Executables;
using AspireRedis.Hosting.Resources;

namespace AspireRedis.Hosting;

/// <summary>Chooses between containers and processes for the nodes of a deployment.</summary>
internal static class NodeRuntimes
{
    /// <summary>
    /// Returns the runtime that the setting <c>Redis:Mode</c> selects. By default, nodes run as containers if a container engine is
    /// running. In publish mode, no node starts, so neither an engine nor <c>redis-server</c> is necessary.
    /// </summary>
    /// <exception cref="InvalidOperationException">
    /// The setting is invalid, or there is neither <c>redis-server</c> nor a container engine.
    /// </exception>
    public static INodeRuntime Create(IDistributedApplicationBuilder builder, string deploymentName)
    {
        var setting = builder.Configuration["Redis:Mode"];
        var mode = string.IsNullOrWhiteSpace(setting) ? "auto" : setting.ToLowerInvariant();
        if (mode is not ("auto" or "container" or "executable"))
        {
            throw new InvalidOperationException($"Redis:Mode is '{setting}', but must be auto, container or executable.");
        }

        if (builder.ExecutionContext.IsPublishMode
            || mode == "container"
            || (mode == "auto" && ContainerEngine.Find(builder.Configuration) is not null))
        {
            return new ContainerRuntime(builder.Configuration);
        }

        try
        {
            return new ExecutableRuntime(deploymentName, RedisServerBinary.Find());
        }
        catch (InvalidOperationException e)
        {
            var otherwise = mode == "auto"
                ? "start Docker or Podman"
                : "set Redis:Mode to auto and start Docker or Podman";
            throw new InvalidOperationException($"{e.Message} Alternatively, {otherwise}.", e);
        }
    }
}
