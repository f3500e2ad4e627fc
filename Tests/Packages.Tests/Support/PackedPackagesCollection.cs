namespace AspireRedis.Packages.Tests.Support;

// The builds of these tests need all cores, so no other test runs beside them.
[CollectionDefinition(Name, DisableParallelization = true)]
public sealed class PackedPackagesCollection : ICollectionFixture<PackedPackages>
{
    public const string Name = "Packed packages";
}
