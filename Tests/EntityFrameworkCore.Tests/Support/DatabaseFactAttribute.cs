using Xunit.Abstractions;
using Xunit.Sdk;

namespace AspireRedis.EntityFrameworkCore.Tests.Support;

/// <summary>Marks a shared case. In a class that uses PostgreSQL, it is skipped if that program is missing.</summary>
[AttributeUsage(AttributeTargets.Method)]
[XunitTestCaseDiscoverer("AspireRedis.EntityFrameworkCore.Tests.Support.DatabaseFactDiscoverer", "EntityFrameworkCore.Tests")]
public sealed class DatabaseFactAttribute : FactAttribute;

public sealed class DatabaseFactDiscoverer(IMessageSink diagnostics) : FactDiscoverer(diagnostics)
{
    protected override IXunitTestCase CreateTestCase(
        ITestFrameworkDiscoveryOptions discoveryOptions, ITestMethod testMethod, IAttributeInfo factAttribute)
    {
        var usesPostgres = testMethod.TestClass.Class.ToRuntimeType().IsAssignableTo(typeof(IClassFixture<PostgresFixture>));
        if (usesPostgres && Programs.ReasonToSkip(RequiredProgram.PostgreSql) is { } reason)
        {
            return new XunitSkippedDataRowTestCase(
                DiagnosticMessageSink, TestMethodDisplay.ClassAndMethod, TestMethodDisplayOptions.None, testMethod, reason);
        }

        return base.CreateTestCase(discoveryOptions, testMethod, factAttribute);
    }
}
