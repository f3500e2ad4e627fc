using AspireRedis.Coordination;

namespace AspireRedis.Packages.Tests.Snippets;

/// <summary>Contains the code from docs/guides/security.md.</summary>
internal static class SecuritySnippets
{
    public static void Print(string password)
    {
        #region access-rules
        var rules = new RedisAccessRules("orders")
            .Records("order")
            .Publishes("events:order-paid")
            .Handles("payments", "events:order-placed")
            .Locks("invoice-lock:");
        Console.WriteLine($"ACL SETUSER orders on >{password} {rules}");
        #endregion
    }
}
