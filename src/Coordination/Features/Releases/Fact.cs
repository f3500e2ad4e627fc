using System.Security.Cryptography;
using System.Text;

namespace AspireRedis.Coordination;

/// <summary>Something that an admitted release of a service has done. Its text is a stored format.</summary>
/// <param name="Kind">One of the constants.</param>
/// <param name="Name">The name of the stored values, the group or the job, or the <see cref="ReleaseDeclaration.Build"/>.</param>
/// <param name="Value">A class, a version, a checksum of properties, the kind of a removal, or the time of a build's admission.</param>
/// <param name="Stream">A stream, a shape, a list of names or paths, a build's declarations, or <see cref="Declared"/>.</param>
internal sealed record Fact(string Kind, string Name, string Value, string Stream = "")
{
    public const string Record = "record";
    public const string Fold = "fold";
    public const string Group = "group";
    public const string Job = "job";
    public const string Removal = "removal";
    public const string Build = "build";

    /// <summary>A <see cref="ShapeFact"/> of stored values. All of them are kept.</summary>
    public const string Written = "written";

    /// <summary>A <see cref="ShapeFact"/> of a reader. Only the latest one of each name is kept.</summary>
    public const string Read = "read";

    /// <summary>The record types that one release has declared together.</summary>
    public const string Together = "together";

    // Only versions before 0.5.0 store these three kinds.
    public const string Properties = "properties";
    public const string Paths = "paths";
    public const string Event = "event";

    /// <summary>Marks the records that a release has written with a declaration.</summary>
    public const string Declared = "{declared}";

    public string Text => string.Join('\t', Kind, Uri.EscapeDataString(Name), Value, Uri.EscapeDataString(Stream));

    /// <summary>Gets the field in the hash of the service. A fact replaces another one with the same field.</summary>
    public string Field => Kind switch
    {
        // Several instances admit one build at the same time.
        Build => $"{Kind}\t{Name}",
        Read => $"{Kind}\t{Uri.EscapeDataString(Name)}",
        Written or Together => (this with { Stream = Checksum }).Text,
        _ => Text,
    };

    private string Checksum => Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(Stream)), 0, 8);

    /// <returns>null for a text that this version cannot read, so that it does not hide the others.</returns>
    public static Fact? Parse(string text)
    {
        if (text.Split('\t') is not [var kind, var name, var value, var stream])
        {
            return null;
        }

        return new Fact(kind, Uri.UnescapeDataString(name), value, Uri.UnescapeDataString(stream));
    }
}
