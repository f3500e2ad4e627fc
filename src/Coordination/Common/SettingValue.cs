using System.ComponentModel;
using System.Globalization;
using Microsoft.Extensions.Configuration;

namespace AspireRedis.Coordination.Common;

/// <summary>Converts the text of a setting.</summary>
/// <remarks>The binder of .NET would read <c>60</c> as 60 days, an empty text as no limit, and null as zero.</remarks>
internal static class SettingValue
{
    private static readonly string[] s_durationFormats =
        [@"hh\:mm\:ss", @"hh\:mm\:ss\.FFFFFFF", @"d\.hh\:mm\:ss", @"d\.hh\:mm\:ss\.FFFFFFF"];

    /// <summary>Returns the value of a setting, or the default if it is not set. JSON's null applies only to a nullable type.</summary>
    /// <exception cref="InvalidOperationException">The value has the wrong form.</exception>
    public static object? Read(IConfiguration configuration, IConfigurationSection setting, Type type, object? defaultValue)
    {
        if (!TryReadText(configuration, setting, type, out var text))
        {
            return defaultValue;
        }

        return text is null ? null : Parse(text, Nullable.GetUnderlyingType(type) ?? type);
    }

    /// <summary>Returns false if a setting is not set. Otherwise, the text is valid for the type, or is JSON's null.</summary>
    /// <exception cref="InvalidOperationException">The value has the wrong form.</exception>
    public static bool TryReadText(IConfiguration configuration, IConfigurationSection setting, Type type, out string? text)
    {
        text = setting.Value;
        if (text is null && setting.GetChildren().Any())
        {
            throw new InvalidOperationException($"The setting '{setting.Path}' must be a single value, and not a list or an object.");
        }

        if (type == typeof(string))
        {
            var isPassword = setting.Key.EndsWith("Password", StringComparison.OrdinalIgnoreCase);
            text = isPassword ? text : text?.Trim();
            return text is not null;
        }

        if (IsEmpty(text) && !TryFindHiddenText(configuration, setting.Path, out text))
        {
            return false;
        }

        var nullableOf = Nullable.GetUnderlyingType(type);
        if (text is null)
        {
            return nullableOf is not null || !type.IsValueType;
        }

        var valueType = nullableOf ?? type;
        text = text.Trim();
        if (Parse(text, valueType) is null)
        {
            throw new InvalidOperationException($"The setting '{setting.Path}' is '{text}', but must be {FormOf(valueType)}.");
        }

        return true;
    }

    private static bool IsEmpty(string? text) => text?.Trim() is "";

    /// <summary>
    /// Finds the text that an empty one hides. Compose writes an empty text for a variable that nobody has set, which must not
    /// remove a limit in <c>appsettings.json</c>.
    /// </summary>
    private static bool TryFindHiddenText(IConfiguration configuration, string path, out string? text)
    {
        var providers = (configuration as IConfigurationRoot)?.Providers ?? [];
        foreach (var provider in providers.Reverse())
        {
            if (provider.TryGet(path, out text) && !IsEmpty(text))
            {
                return true;
            }
        }

        text = null;
        return false;
    }

    /// <summary>Returns null if the text has the wrong form.</summary>
    private static object? Parse(string text, Type type)
    {
        if (type == typeof(TimeSpan))
        {
            return TimeSpan.TryParseExact(text, s_durationFormats, CultureInfo.InvariantCulture, out var time) ? time : null;
        }

        if (type.IsEnum)
        {
            // Enum.Parse also accepts any number, and combines the names in a list into another value.
            var names = type.IsDefined(typeof(FlagsAttribute), inherit: false) ? text.Split(',', StringSplitOptions.TrimEntries) : [text];
            var areKnown = names.All(name => Enum.GetNames(type).Contains(name, StringComparer.OrdinalIgnoreCase));
            return areKnown ? Enum.Parse(type, text, ignoreCase: true) : null;
        }

        try
        {
            return TypeDescriptor.GetConverter(type).ConvertFromInvariantString(text);
        }
        catch (Exception e) when (e is ArgumentException or FormatException or OverflowException)
        {
            return null;
        }
    }

    private static string FormOf(Type type) => Type.GetTypeCode(type) switch
    {
        _ when type.IsEnum => $"one of {string.Join(", ", Enum.GetNames(type))}",
        _ when type == typeof(TimeSpan) => "[d.]hh:mm:ss[.fffffff] with hours below 24: 00:01:00 is a minute, and 1.00:00:00 is a day",
        TypeCode.Boolean => "true or false",
        TypeCode.Int32 or TypeCode.Int64 => $"a whole number such as 1000 that fits into an {type.Name}",
        TypeCode.Double or TypeCode.Decimal => "a number such as 2.5",
        _ => $"a {type.Name}",
    };
}
