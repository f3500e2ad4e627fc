using System.Reflection;

namespace AspireRedis.Coordination;

/// <summary>Finds the class that has a name in this release, although it may have been renamed or moved.</summary>
/// <remarks>A class without settings becomes known to the store only at its first use, so the check must search for it.</remarks>
internal sealed class ClassFinder(RedisStore store)
{
    private static readonly Lazy<ILookup<string?, Type>> s_namedClasses = new(ListNamedClasses);

    /// <summary>Returns a record type that the release has declared or used; null if there is none.</summary>
    public RecordType? FindKnownRecord(string name) => store.Records.All.FirstOrDefault(type => type.Name == name);

    /// <summary>Returns null if the release has no undeclared class of the records, or several classes that may be theirs.</summary>
    public Type? GuessRecord(string name, IEnumerable<string> formerClasses)
        => Guess(name, formerClasses, isKnown: IsRecord, isOfOtherKind: IsEvent);

    /// <summary>Returns null if the release has no undeclared class of the events, or several classes that may be theirs.</summary>
    public Type? GuessEvent(string name, IEnumerable<string> formerClasses)
        => Guess(name, formerClasses, isKnown: IsEvent, isOfOtherKind: IsRecord);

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

    private Type? Guess(string name, IEnumerable<string> formerClasses, Func<Type, bool> isKnown, Func<Type, bool> isOfOtherKind)
    {
        var unmoved = formerClasses.Select(ClassName.Find).OfType<Type>().Where(type => TypeName.FromAttribute(type) == name);
        if (unmoved.FirstOrDefault(MayBeUndeclared) is { } former)
        {
            return former;
        }

        // An event may have the name of a record.
        var candidates = s_namedClasses.Value[name].Where(type => MayBeUndeclared(type) && !isOfOtherKind(type));
        return candidates.ToList() is [var only] ? only : null;

        bool MayBeUndeclared(Type type)
            => !type.IsGenericType && !isKnown(type) && !IsSourceOfUpcast(type) && StoredJson.RootOf(type, store.Records.Json) == type;
    }

    private bool IsRecord(Type type) => store.Records.Find(type) is not null;

    private bool IsEvent(Type type) => store.Events.Find(type) is not null;

    private bool IsSourceOfUpcast(Type type)
        => store.Records.All.SelectMany(record => record.Options.Upcasts.Values).Any(upcast => upcast.Type == type);
}
