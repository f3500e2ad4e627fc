using System.Globalization;

namespace AspireRedis.Coordination;

/// <summary>The names that a program must know to read an event.</summary>
/// <param name="Type">The name of the event's type.</param>
/// <param name="Version">The schema version of the event, or of the process's state if the event requests a step.</param>
/// <param name="Subtype">The JSON discriminator of a derived class in the event; empty if none is in question.</param>
/// <param name="Code">The stable id of code that the handler needs, such as <c>undo:hotel</c>; empty for none.</param>
internal sealed record EventFormat(string Type, int Version, string Subtype = "", string Code = "")
{
    /// <summary>Gets the text under which Redis stores the format.</summary>
    public string Key => FormattableString.Invariant(
        $"{Uri.EscapeDataString(Type)} {Version} {Uri.EscapeDataString(Subtype)} {Uri.EscapeDataString(Code)}");

    public static EventFormat Parse(string key)
    {
        var parts = Array.ConvertAll(key.Split(' '), Uri.UnescapeDataString);
        var version = int.Parse(parts[1], CultureInfo.InvariantCulture);
        return new EventFormat(parts[0], version, parts[2], parts[3]);
    }

    public override string ToString()
    {
        if (Code.Length > 0)
        {
            return $"for '{Code}'";
        }

        var subtype = Subtype.Length == 0 ? "" : $" with the subtype '{Subtype}'";
        return $"'{Type}' of version {Version}{subtype}";
    }
}
