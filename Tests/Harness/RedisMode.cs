using AspireRedis.LocalServers;

namespace AspireRedis.Harness;

/// <summary>Provides the values of the setting <c>Redis:Mode</c> for tests of an AppHost.</summary>
public static class RedisMode
{
    /// <summary>Gets the mode for a test that starts no node, and so needs no container engine.</summary>
    public static string ForModel => Requires.HasRedisServer ? "executable" : "container";

    /// <summary>Gets the mode for a test that starts nodes: processes if <c>redis-server</c> is installed; otherwise, containers.</summary>
    /// <exception cref="MissingRequirementException">There is neither <c>redis-server</c> nor a container engine.</exception>
    public static string Available
    {
        get
        {
            Requires.RedisServerOrContainers();
            return ForModel;
        }
    }

    /// <summary>Gets the mode for a test that works only with processes.</summary>
    /// <exception cref="MissingRequirementException">There is no <c>redis-server</c>.</exception>
    public static string Executable
    {
        get
        {
            Requires.RedisServer();
            return "executable";
        }
    }
}
