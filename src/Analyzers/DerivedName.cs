using System.Globalization;
using System.Text;

namespace AspireRedis.Analyzers;

/// <summary>Computes the name under which version 0.3.0 stored a class.</summary>
internal static class DerivedName
{
    /// <summary>Returns the result of <c>JsonNamingPolicy.KebabCaseLower</c>, which an analyzer cannot load.</summary>
    public static string Of(string className)
    {
        var name = new StringBuilder();
        for (var i = 0; i < className.Length; i++)
        {
            if (!IsUpper(className[i]))
            {
                name.Append(className[i]);
                continue;
            }

            if (i > 0 && StartsWord(className, i))
            {
                name.Append('-');
            }

            name.Append(char.ToLowerInvariant(className[i]));
        }

        return name.ToString();
    }

    private static bool StartsWord(string className, int index)
    {
        var previous = className[index - 1];
        if (char.IsLower(previous) || char.IsDigit(previous))
        {
            return true;
        }

        // The last capital of an acronym belongs to the next word, as in XMLReader.
        return IsUpper(previous) && index + 1 < className.Length && char.IsLower(className[index + 1]);
    }

    private static bool IsUpper(char character) => char.GetUnicodeCategory(character) == UnicodeCategory.UppercaseLetter;
}
