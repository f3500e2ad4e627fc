using System.Globalization;
using System.Reflection;
using Xunit.Abstractions;
using Xunit.Sdk;

namespace AspireRedis.Harness;

/// <summary>Runs the tests with xunit, and leaves out those that this machine cannot run. See <see cref="LeftOutTests"/>.</summary>
public sealed class RequirementsTestFramework(IMessageSink diagnostics) : XunitTestFramework(diagnostics)
{
    protected override ITestFrameworkExecutor CreateExecutor(AssemblyName assemblyName)
    {
        // Tests expect texts such as "3.1 s", whatever the language of the machine is.
        CultureInfo.DefaultThreadCurrentCulture = CultureInfo.InvariantCulture;
        return new Executor(assemblyName, SourceInformationProvider, DiagnosticMessageSink);
    }

    private sealed class Executor(AssemblyName assemblyName, ISourceInformationProvider sources, IMessageSink diagnostics)
        : XunitTestFrameworkExecutor(assemblyName, sources, diagnostics)
    {
        protected override void RunTestCases(
            IEnumerable<IXunitTestCase> testCases,
            IMessageSink executionMessageSink,
            ITestFrameworkExecutionOptions executionOptions)
        {
            var results = Programs.AreRequired ? executionMessageSink : new LeftOutTests(executionMessageSink);
            base.RunTestCases(testCases, results, executionOptions);
        }
    }
}
