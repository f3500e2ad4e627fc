using AspireRedis.Topology;

namespace AspireRedis.Hosting.Resources;

/// <summary>Creates certificates when a deployment starts, and deletes them when it stops.</summary>
internal static class DevelopmentCertificates
{
    // Each start creates new certificates, and developers restart their applications more often than this.
    private static readonly TimeSpan s_validity = TimeSpan.FromDays(7);

    // All deployments share the authority, because servers in two regions connect to each other. The authority's private key is never
    // written to disk.
    private static readonly Lazy<CertificateAuthority> s_authority =
        new(() => new("AspireRedis development", s_validity));

    /// <summary>Creates new certificates.</summary>
    /// <param name="directory">The directory for the files. Only its owner can read it.</param>
    /// <param name="hosts">The addresses of the nodes.</param>
    public static void Write(string directory, IEnumerable<string> hosts)
    {
        lock (s_authority)
        {
            // Clients on this machine connect to containers at 127.0.0.1.
            s_authority.Value.Write(directory, ["127.0.0.1", "localhost", .. hosts]);
        }
    }

    public static void Delete(string directory)
    {
        if (Directory.Exists(directory))
        {
            Directory.Delete(directory, recursive: true);
        }
    }
}
