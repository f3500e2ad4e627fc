using System.ComponentModel.DataAnnotations;
using System.Globalization;
using System.Text.RegularExpressions;

namespace AspireRedis.Orders.Placing;

/// <summary>Accepts only an address that every mail server can transport.</summary>
/// <remarks><see cref="EmailAddressAttribute"/> accepts almost any text with an @, so the customer might never receive the email.</remarks>
[AttributeUsage(AttributeTargets.Property)]
internal sealed partial class SendableEmailAttribute()
    : ValidationAttribute("email must be an address like anna@example.org, with only ASCII characters before the @.")
{
    /// <summary>Returns the address with an international domain in its ASCII form; null if the address cannot be sent.</summary>
    public static string? ToAscii(string address)
    {
        if (address.Trim().Split('@') is not [var name, var domain] || !Domain().IsMatch(domain))
        {
            return null;
        }
        try
        {
            // Without ICU, as in the shop's images, IdnMapping would encode a capital umlaut as another domain.
            var host = domain.All(char.IsAscii) ? domain : new IdnMapping().GetAscii(domain.ToLowerInvariant());
            var ascii = $"{name}@{host}";
            return AsciiAddress().IsMatch(ascii) ? ascii : null;
        }
        catch (ArgumentException)
        {
            return null;
        }
    }

    public override bool IsValid(object? value) => value is not string address || ToAscii(address) is not null;

    // Excludes separate accents, ligatures and wide letters, which only ICU replaces with their usual forms.
    [GeneratedRegex(@"^[\p{L}\p{M}\p{Nd}.\--[\u0300-\u036F\uFB00-\uFFFF]]+\z")]
    private static partial Regex Domain();

    // Matches up to 64 characters without spaces, followed by @ and a host name whose last part is not a number.
    [GeneratedRegex(@"^(?=.{1,254}\z)(?=[^@]{1,64}@)[A-Za-z0-9_!#$%&'*+/=?^`{|}~-]+(\.[A-Za-z0-9_!#$%&'*+/=?^`{|}~-]+)*"
        + @"@([A-Za-z0-9]([A-Za-z0-9-]{0,61}[A-Za-z0-9])?\.)*(?![0-9]+\z)[A-Za-z0-9]([A-Za-z0-9-]{0,61}[A-Za-z0-9])?\z")]
    private static partial Regex AsciiAddress();
}
