using System.Text.RegularExpressions;

namespace AspireRedis.Coordination;

/// <summary>Names a class of the application, so that other releases and services can recognize it.</summary>
internal static partial class ClassName
{
    /// <summary>Returns the name of a class with its assembly, but without any version: <c>Cinema.Seat, Cinema</c>.</summary>
    public static string Of(Type type) => AssemblyDetails().Replace(type.AssemblyQualifiedName!, "");

    /// <summary>Returns the class with a name; null if this build has none.</summary>
    public static Type? Find(string name) => Type.GetType(name, throwOnError: false);

    [GeneratedRegex(@", (Version|Culture|PublicKeyToken)=[^,\]]*")]
    private static partial Regex AssemblyDetails();
}
