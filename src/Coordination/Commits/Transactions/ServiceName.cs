using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>The name under which Redis knows this service.</summary>
/// <param name="Value">The <see cref="RedisCoordinationOptions.ApplicationName"/>, or else the name of the host.</param>
/// <param name="IsMissing">true if the service may store nothing, because its name would follow that of its project.</param>
internal sealed record ServiceName(string Value, bool IsMissing)
{
    /// <exception cref="InvalidOperationException">The name is missing.</exception>
    public void ThrowIfMissing()
    {
        if (!IsMissing)
        {
            return;
        }

        throw Misuse.Create(
            "This service stores data in Redis, so it needs a name that stays when its project is renamed. "
            + $"Add this line to appsettings.json: \"Redis\": {{ \"ApplicationName\": \"{Value}\" }}. "
            + $"In code, that is AddRedisCoordination().Configure(options => options.ApplicationName = \"{Value}\"). "
            + "A service that has stored data must keep its name. Before version 0.4.0, its name was this value.");
    }
}
