using System.Security.Cryptography;
using System.Text;

namespace AspireRedis.Coordination;

/// <summary>Creates valid lease names.</summary>
public static class LeaseName
{
    /// <summary>
    /// Returns the text itself if it is a valid lease name. Otherwise, for example if it is too long, returns
    /// <c>sha256:</c> followed by the hash of the text.
    /// </summary>
    /// <param name="text">Any text, such as a URL.</param>
    public static string From(string text)
    {
        ArgumentNullException.ThrowIfNull(text);

        if (LeaseKeys.FindFault(text) is null)
        {
            return text;
        }

        var hash = SHA256.HashData(Encoding.UTF8.GetBytes(text));
        return $"sha256:{Convert.ToHexStringLower(hash)}";
    }
}
