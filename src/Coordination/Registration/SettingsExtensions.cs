using AspireRedis.Coordination.Common;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Microsoft.Extensions.Primitives;

namespace AspireRedis.Coordination;

/// <summary>Provides extension methods that read an application's settings by the same rules as this library's settings.</summary>
/// <remarks>
/// A duration is <c>[d.]hh:mm:ss[.fffffff]</c> with hours below 24, and an enum is a name. Surrounding white space is ignored, except
/// in a password. An empty text counts as not set, except for a string.
/// </remarks>
public static class SettingsExtensions
{
    /// <summary>
    /// Sets the options from a section of the configuration, as <c>BindConfiguration</c> does. If a value has the wrong
    /// form, reading the options throws an <see cref="InvalidOperationException"/> that names the setting.
    /// </summary>
    /// <typeparam name="TOptions">The type of the options.</typeparam>
    /// <param name="builder">The options builder.</param>
    /// <param name="path">The path of the section, such as <c>Mail</c>.</param>
    /// <returns>The same builder.</returns>
    public static OptionsBuilder<TOptions> BindSettings<TOptions>(this OptionsBuilder<TOptions> builder, string path)
        where TOptions : class
    {
        ArgumentNullException.ThrowIfNull(builder);
        ArgumentNullException.ThrowIfNull(path);
        builder.Services.AddSingleton<IOptionsChangeTokenSource<TOptions>>(
            provider => new Reloads<TOptions>(builder.Name, provider.GetRequiredService<IConfiguration>()));
        return builder.Configure<IConfiguration>((options, configuration) => KnownSettings.Bind(configuration, path, options));
    }

    /// <summary>Returns the value of a setting.</summary>
    /// <typeparam name="T">A number, <see cref="bool"/>, an enum or <see cref="TimeSpan"/>.</typeparam>
    /// <param name="configuration">The configuration.</param>
    /// <param name="key">The key of the setting, such as <c>Drain:For</c>.</param>
    /// <param name="defaultValue">The value to return if the setting is not set.</param>
    /// <exception cref="InvalidOperationException">The value has the wrong form. The message names the setting.</exception>
    public static T GetSetting<T>(this IConfiguration configuration, string key, T defaultValue)
        where T : struct
    {
        ArgumentNullException.ThrowIfNull(configuration);
        ArgumentNullException.ThrowIfNull(key);
        return (T)SettingValue.Read(configuration, configuration.GetSection(key), typeof(T), defaultValue)!;
    }

    private sealed record Reloads<TOptions>(string Name, IConfiguration Configuration) : IOptionsChangeTokenSource<TOptions>
    {
        public IChangeToken GetChangeToken() => Configuration.GetReloadToken();
    }
}
