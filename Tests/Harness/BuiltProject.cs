using System.Xml.Linq;

namespace AspireRedis.Harness;

/// <summary>Finds the build output of this repository's projects.</summary>
public static class BuiltProject
{
#if DEBUG
    public const string Configuration = "Debug";
#else
    public const string Configuration = "Release";
#endif

    /// <summary>Returns the path of a project's DLL, built in the same configuration as this assembly.</summary>
    /// <param name="project">
    /// The project folder relative to the repository root, such as <c>Orders.Api</c>.
    /// </param>
    /// <param name="assembly">The name of the DLL without its extension; null for the name of the folder.</param>
    /// <param name="checkout">The root of another checkout of the repository; null for this one.</param>
    public static string Path(string project, string? assembly = null, string? checkout = null)
    {
        var name = assembly ?? System.IO.Path.GetFileName(project);
        var root = checkout ?? Repository.Root;
        var properties = XDocument.Load(System.IO.Path.Combine(root, "Directory.Build.props"));
        var framework = properties.Descendants("TargetFramework").Single().Value;
        var dll = System.IO.Path.Combine(root, project, "bin", Configuration, framework, name + ".dll");
        return File.Exists(dll)
            ? dll
            : throw new InvalidOperationException(
                $"{dll} does not exist. Build it first with 'dotnet build -c {Configuration} {project}'.");
    }
}
