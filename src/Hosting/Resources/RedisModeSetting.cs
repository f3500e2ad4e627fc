using Microsoft.Extensions.Configuration;

namespace AspireRedis.Hosting.Resources;

/// <summary>Reads the <see cref="RedisMode"/> from the configuration.</summary>
internal static class RedisModeSetting
{
    public const string Key = "Redis:Mode";

    /// <exception cref="InvalidOperationException">The value is not <c>auto</c>, <c>container</c> or <c>executable</c>.</exception>
    public static RedisMode Read(IConfiguration configuration)
    {
        var setting = configuration[Key];
        if (string.IsNullOrWhiteSpace(setting))
        {
            return RedisMode.Auto;
        }

        if (!Enum.TryParse(setting, ignoreCase: true, out RedisMode mode) || !Enum.IsDefined(mode))
        {
            throw new InvalidOperationException($"{Key} is '{setting}', but must be auto, container or executable.");
        }

        return mode;
    }
}
