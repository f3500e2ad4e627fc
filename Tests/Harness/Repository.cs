namespace AspireRedis.Harness;

/// <summary>Finds the repository folder that this test assembly was built in.</summary>
public static class Repository
{
    private const string Solution = "AspireRedis.sln";

    private static readonly Lazy<string> s_found = new(() =>
    {
        for (var folder = new DirectoryInfo(AppContext.BaseDirectory); folder is not null; folder = folder.Parent)
        {
            if (File.Exists(Path.Combine(folder.FullName, Solution)))
            {
                return folder.FullName;
            }
        }

        throw new InvalidOperationException(
            $"No folder above {AppContext.BaseDirectory} contains {Solution}. Run the tests from their build output.");
    });

    /// <summary>Gets the path of the folder that contains the solution file.</summary>
    public static string Root => s_found.Value;
}
