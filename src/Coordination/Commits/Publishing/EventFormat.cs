using System.Globalization;

namespace AspireRedis.Coordination;

/// <summary>The names that a program must know to read an event.</summary>
/// <param name="Type">The name of the event's type.</param>
/// <param name="Version">The schema version of the event.</param>
/// <param name="Subtype">The JSON discriminator of a derived class in the event; empty if none is in question.</param>
/// <param name="Member">The member of an enum in the event; null if none is in question.</param>
internal sealed record EventFormat(string Type, int Version, string Subtype = "", NewEnumMember? Member = null)
{
    /// <summary>Gets the text under which Redis stores the format.</summary>
    public string Key
    {
        get
        {
            var key = FormattableString.Invariant($"{Uri.EscapeDataString(Type)} {Version} {Uri.EscapeDataString(Subtype)}");
            return Member is null ? key : FormattableString.Invariant($"{key} {Uri.EscapeDataString(Member.Name)} {Member.Enums}");
        }
    }

    public static EventFormat Parse(string key)
    {
        var parts = Array.ConvertAll(key.Split(' '), Uri.UnescapeDataString);
        var version = int.Parse(parts[1], CultureInfo.InvariantCulture);
        var member = parts.Length > 3 ? new NewEnumMember(parts[3], int.Parse(parts[4], CultureInfo.InvariantCulture)) : null;
        return new EventFormat(parts[0], version, parts[2], member);
    }

    public override string ToString()
    {
        var subtype = Subtype.Length == 0 ? "" : $" with the subtype '{Subtype}'";
        var member = Member is null ? "" : $" with the enum member '{Member.Name}'";
        return $"'{Type}' of version {Version}{subtype}{member}";
    }
}
