using System.ComponentModel.DataAnnotations;
using System.Security.Cryptography;
using System.Text;
using Microsoft.Extensions.Options;

namespace AspireRedis.WebDefaults;

/// <summary>The options in the configuration section <c>Pseudonyms</c>.</summary>
public sealed class PseudonymOptions
{
    /// <summary>Gets or sets the key of the hash. All instances of a service need the same one, in both regions.</summary>
    [Required(ErrorMessage = "Pseudonyms:Secret is missing. Set it to a random text with at least 32 characters.")]
    [MinLength(32)]
    public string Secret { get; set; } = "";
}

/// <summary>Replaces personal data in the names of Redis keys, which other services can list.</summary>
/// <remarks>With a plain hash, those services could guess an address.</remarks>
public sealed class Pseudonyms(IOptions<PseudonymOptions> options)
{
    private readonly byte[] _key = Encoding.UTF8.GetBytes(options.Value.Secret);

    /// <summary>Returns a keyed hash with 24 hexadecimal digits. All instances of this service return the same hash.</summary>
    public string Of(string text)
    {
        var hash = HMACSHA256.HashData(_key, Encoding.UTF8.GetBytes(text));
        return Convert.ToHexStringLower(hash, 0, 12);
    }
}
