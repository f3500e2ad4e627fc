using System.Reflection;

namespace AspireRedis.Coordination;

/// <summary>Finds the record type that has a name in this release, although its class may have been renamed or moved.</summary>
internal sealed class RecordFinder(RedisStore store)
{
    private static readonly Lazy<ILookup<string?, Type>> s_namedClasses = new(ListNamedClasses);

    /// <summary>Returns null if the release has no such type, or several classes that may be the type.</summary>
    public RecordType? Find(string name, IEnumerable<string> formerClasses)
    {
        if (store.Records.All.FirstOrDefault(type => type.Name == name) is { } declared)
        {
            return declared;
        }

        // A class without settings becomes known to the store only at its first use.
        var unmoved = formerClasses.Select(ClassName.Find).OfType<Type>().Where(type => TypeName.FromAttribute(type) == name);
        if (unmoved.FirstOrDefault(MayBeUndeclaredRecord) is { } known)
        {
            return store.Records.Of(known);
        }

        // An event may have the name of a record. A wrong guess would reserve the name for the wrong class.
        var candidates = s_namedClasses.Value[name].Where(type => MayBeUndeclaredRecord(type) && store.Events.Find(type) is null);
        return candidates.ToList() is [var only] ? store.Records.Of(only) : null;
    }

    // The identification of the build has loaded all assemblies that the application references.
    private static ILookup<string?, Type> ListNamedClasses() => AppDomain.CurrentDomain.GetAssemblies()
        .Where(assembly => !assembly.IsDynamic && UsesLibrary(assembly))
        .SelectMany(Reflected.LoadableTypesOf)
        .Where(type => TypeName.FromAttribute(type) is not null)
        .ToLookup(TypeName.FromAttribute);

    private static bool UsesLibrary(Assembly assembly)
    {
        var library = typeof(RedisNameAttribute).Assembly.GetName().Name;
        return assembly.GetReferencedAssemblies().Any(reference => reference.Name == library);
    }

    private bool MayBeUndeclaredRecord(Type type)
    {
        if (type.IsGenericType || store.Records.Find(type) is not null || IsSourceOfUpcast(type))
        {
            return false;
        }

        return StoredJson.RootOf(type, store.Records.Json) == type;
    }

    private bool IsSourceOfUpcast(Type type)
        => store.Records.All.SelectMany(record => record.Options.Upcasts.Values).Any(upcast => upcast.Type == type);
}
