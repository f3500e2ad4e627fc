using System.Net;
using System.Net.Sockets;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Refuses the parts of a connection string that StackExchange.Redis would drop or misread.</summary>
/// <remarks>Any part can be a piece of a password, so no message quotes a value. That includes the messages of the client.</remarks>
internal static class ConnectionStringSyntax
{
    private const string CommaAdvice = "If the password has a comma, use a URL, and write the comma as %2C.";

    /// <param name="parts">The parts between the commas, without surrounding white space. None is empty.</param>
    /// <param name="ownOptions">The options that only this library knows.</param>
    /// <exception cref="ArgumentException">A part is neither an address nor a known option with a valid value.</exception>
    public static void Check(string[] parts, string[] ownOptions)
    {
        var followsPassword = false;
        foreach (var (index, part) in parts.Index())
        {
            var problem = FindProblem(part, ownOptions, followsPassword);
            if (problem is not null && MayBeInsideLogin(parts, index))
            {
                throw new ArgumentException($"Part {index + 1} of the connection string is invalid. In a URL, write a comma as %2C.");
            }

            if (problem is not null)
            {
                throw new ArgumentException($"Part {index + 1} of the connection string {problem}");
            }

            followsPassword = IsPassword(part);
        }
    }

    /// <summary>Returns the scheme if a part is a URL; otherwise, null. The separator can also occur in the value of an option.</summary>
    public static string? SchemeOf(string part)
        => part.Split("://", 2) is [var scheme, _] && !scheme.Contains('=', StringComparison.Ordinal) ? scheme : null;

    /// <summary>Returns true if a part lies between the start of a URL and its <c>@</c>.</summary>
    private static bool MayBeInsideLogin(string[] parts, int index)
    {
        var url = parts.Take(index).LastOrDefault(part => SchemeOf(part) is not null);
        var isOpen = url is not null && !url.Contains('@', StringComparison.Ordinal);
        return isOpen && parts.Skip(index).Any(part => part.Contains('@', StringComparison.Ordinal));
    }

    private static bool IsPassword(string part)
        => part.Split('=', 2, StringSplitOptions.TrimEntries) is [var name, _]
            && name.ToUpperInvariant() is "PASSWORD" or "SENTINELPASSWORD";

    private static string? FindProblem(string part, string[] ownOptions, bool followsPassword)
    {
        if (SchemeOf(part) is not null || IsPassword(part))
        {
            return null;
        }

        if (part.Contains("password=", StringComparison.OrdinalIgnoreCase))
        {
            return "contains the option 'password'. Separate the options with commas.";
        }

        if (part.Split('=', 2, StringSplitOptions.TrimEntries) is not [{ Length: > 0 } name, var value])
        {
            return FindAddressProblem(part, followsPassword);
        }

        return ownOptions.Contains(name, StringComparer.OrdinalIgnoreCase) ? null : FindOptionProblem(name, value, followsPassword);
    }

    private static string? FindAddressProblem(string part, bool followsPassword)
    {
        var port = PortOf(part);
        if (followsPassword && port is null or 0)
        {
            return $"comes after the password, so it must be an option or 'host:port'. {CommaAdvice}";
        }

        return port is null ? "has an invalid host name or port. Use 'host:port', or 'redis://user:password@host:port/database'." : null;
    }

    /// <summary>Returns the port of an address; 0 if it has none, and null if the address is invalid.</summary>
    private static int? PortOf(string address)
    {
        try
        {
            return EndPointCollection.TryParse(address) switch
            {
                // The parser also reads a plain number as an IP address, such as the port in 'host,6379'.
                IPEndPoint { AddressFamily: AddressFamily.InterNetwork } when address.Count('.') != 3 => null,
                IPEndPoint ip => ip.Port,
                DnsEndPoint name when Uri.CheckHostName(name.Host) != UriHostNameType.Unknown => name.Port,
                UnixDomainSocketEndPoint => 0,
                _ => null,
            };
        }
        catch (ArgumentException)
        {
            return null;
        }
    }

    private static string? FindOptionProblem(string name, string value, bool followsPassword)
    {
        try
        {
            var options = ConfigurationOptions.Parse($"{name}={value}");
            return options.ConnectTimeout > 0 ? null : $"must set '{name}' to a positive number of milliseconds.";
        }
        catch (ArgumentException e) when (e is not ArgumentOutOfRangeException && e.ParamName == name)
        {
            return ExplainUnknownOption(name, value, followsPassword);
        }
        catch (Exception e) when (e is ArgumentException or FormatException)
        {
            return $"has an invalid value for '{name}'.";
        }
    }

    private static string ExplainUnknownOption(string name, string value, bool followsPassword)
    {
        if (followsPassword)
        {
            return $"comes after the password, and is not a known option. {CommaAdvice}";
        }

        // A key in Base64 ends with '=', so it looks like an option without a value.
        var isWord = name.All(letter => char.IsAsciiLetter(letter) || letter == '_') && value.Trim('=').Length > 0;
        return isWord ? $"has the unknown option '{name}'." : "is neither an address nor a known option. Separate the options with commas.";
    }
}
