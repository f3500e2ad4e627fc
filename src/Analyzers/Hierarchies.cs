using Microsoft.CodeAnalysis;

namespace AspireRedis.Analyzers;

/// <summary>Says how the library stores the classes of a hierarchy. It follows <c>StoredJson</c> and <c>ClosedHierarchy</c>.</summary>
/// <param name="infers">Whether the program has the <see cref="InferenceSetting"/>.</param>
internal sealed class Hierarchies(Lazy<bool> infers)
{
    /// <summary>Returns whether the <see cref="InferenceSetting"/> decides how a class is stored.</summary>
    public static bool DependsOnSetting(INamedTypeSymbol type)
        => type.BaseType is { IsClosed: true } && type.BaseClasses().All(ancestor => !HasJsonPolymorphism(ancestor));

    /// <summary>Returns the type under whose name a class is stored.</summary>
    public INamedTypeSymbol RootOf(INamedTypeSymbol type)
        => type.Ancestors().FirstOrDefault(ancestor => IsOneType(ancestor) && !ancestor.Ancestors().Any(IsOneType)) ?? type;

    /// <summary>Returns whether the derived classes of a type are stored under its name.</summary>
    public bool IsOneType(INamedTypeSymbol type) => HasJsonPolymorphism(type) || IsInferred(type) || (type.IsClosed && type.HasName());

    /// <summary>Returns whether JSON takes the discriminators of a closed class from the names of its derived classes.</summary>
    public bool IsInferred(INamedTypeSymbol type)
        => type.IsClosed && !type.HasJsonAttribute("JsonDerivedType") && (OwnInferenceOf(type) ?? infers.Value);

    /// <summary>Returns the name or the discriminator that version 0.3.0 stored for a class.</summary>
    public string EarlierNameOf(INamedTypeSymbol type)
    {
        var hasClassName = !type.IsClosed && type.BaseClasses().TakeWhile(ancestor => ancestor.IsClosed).Any(IsInferred);
        return hasClassName ? type.Name : DerivedName.Of(type.Name);
    }

    private static bool HasJsonPolymorphism(INamedTypeSymbol type)
        => type.HasJsonAttribute("JsonDerivedType") || (type.HasJsonAttribute("JsonPolymorphic") && OwnInferenceOf(type) != false);

    private static bool? OwnInferenceOf(INamedTypeSymbol type) => type.JsonAttributes("JsonPolymorphic")
        .SelectMany(attribute => attribute.NamedArguments)
        .FirstOrDefault(argument => argument.Key == InferenceSetting.Name).Value.Value as bool?;
}
