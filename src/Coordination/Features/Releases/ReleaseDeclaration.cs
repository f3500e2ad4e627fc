using System.Reflection;
using System.Security.Cryptography;

namespace AspireRedis.Coordination;

/// <summary>The declarations that only the release check needs.</summary>
internal sealed class ReleaseDeclaration
{
    private static readonly Lazy<string> s_thisBuild = new(IdentifyBuild);

    /// <summary>Gets or sets a value indicating whether the host is a tool, which has no releases and must leave no keys.</summary>
    public bool IsTool { get; set; }

    /// <summary>Gets or sets a text that changes with the application's code. Tests set it, to run several builds in one process.</summary>
    public string Build
    {
        get => field ?? s_thisBuild.Value;
        set;
    }

    /// <summary>Gets the names of the record types and groups that the service no longer has.</summary>
    public HashSet<string> Removed { get; } = new(StringComparer.Ordinal);

    /// <summary>Gets the names of the records, events, groups and leader services that other services may use too.</summary>
    public HashSet<string> Shared { get; } = new(StringComparer.Ordinal);

    /// <summary>Gets the classes of the application's leader services, by name.</summary>
    public Dictionary<string, Type> Leaders { get; } = new(StringComparer.Ordinal);

    /// <summary>Gets or sets the function that ends a host that runs only the check. Tests replace it, to keep their process.</summary>
    public Action<ReleasePreview> Exit { get; set; } = ReleasePreview.PrintAndExit;

    /// <summary>Gets the names of the service's outboxes.</summary>
    public HashSet<string> Outboxes { get; } = new(StringComparer.Ordinal);

    /// <summary>Gets the functions that create the comparisons of other packages. Only a new release runs those.</summary>
    public List<Func<IServiceProvider, Comparison>> Comparisons { get; } = [];

    public void AddLeader(string name, Type service) => Leaders[name] = service;

    /// <summary>Declares an outbox, after its relay has been added as a leader service.</summary>
    public void AddOutbox(string name, string relay)
    {
        Outboxes.Add(name);

        // Several services may run the relay of one outbox. The relay itself reports two tables with one name.
        Leaders.Remove(relay);
    }

    // A library can change while the entry assembly stays the same.
    private static string IdentifyBuild()
    {
        HashSet<Assembly> assemblies = [];
        AddWithReferences(Assembly.GetEntryAssembly(), assemblies);
        var modules = assemblies.Select(assembly => assembly.ManifestModule.ModuleVersionId).Order();
        byte[] bytes = [.. modules.SelectMany(module => module.ToByteArray())];
        return Convert.ToHexStringLower(SHA256.HashData(bytes), 0, 8);
    }

    private static void AddWithReferences(Assembly? assembly, HashSet<Assembly> assemblies)
    {
        if (assembly is null || !assemblies.Add(assembly))
        {
            return;
        }

        // A restart on a patched runtime is still the same build.
        foreach (var reference in assembly.GetReferencedAssemblies().Where(name => !IsOfRuntime(name)))
        {
            AddWithReferences(TryLoad(reference), assemblies);
        }
    }

    private static bool IsOfRuntime(AssemblyName name)
        => name.Name!.Split('.')[0] is "System" or "Microsoft" or "netstandard" or "mscorlib";

    private static Assembly? TryLoad(AssemblyName name)
    {
        try
        {
            return Assembly.Load(name);
        }
        catch (Exception e) when (e is IOException or BadImageFormatException)
        {
            // An application need not deploy an assembly that it never uses.
            return null;
        }
    }
}
