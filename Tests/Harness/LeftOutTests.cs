using AspireRedis.LocalServers;
using Xunit;
using Xunit.Abstractions;
using Xunit.Sdk;

namespace AspireRedis.Harness;

/// <summary>
/// Removes the result of each test that has thrown a <see cref="MissingRequirementException"/>, directly or in its fixture. For each
/// requirement, it reports one skipped test instead, whose name has the number of tests and the remedy. Safe for concurrent use.
/// </summary>
/// <param name="runner">Receives all other messages.</param>
public sealed class LeftOutTests(IMessageSink runner) : LongLivedMarshalByRefObject, IMessageSink
{
    private readonly Lock _lock = new();
    private readonly List<(ITestCase Case, string Reason)> _leftOut = [];

    public bool OnMessage(IMessageSinkMessage message)
    {
        lock (_lock)
        {
            if (message is ITestFailed failure && FindReason(failure) is { } reason)
            {
                _leftOut.Add((failure.TestCase, reason));
                return true;
            }

            if (message is ITestAssemblyFinished)
            {
                ReportLeftOut();
            }

            return runner.OnMessage(message);
        }
    }

    private static string? FindReason(ITestFailed failure)
    {
        var index = Array.IndexOf(failure.ExceptionTypes, typeof(MissingRequirementException).FullName);
        return index < 0 ? null : failure.Messages[index];
    }

    private void ReportLeftOut()
    {
        foreach (var tests in _leftOut.GroupBy(test => test.Reason))
        {
            var first = (IXunitTestCase)tests.First().Case;
            var project = first.TestMethod.TestClass.TestCollection.TestAssembly.Assembly.Name.Split(',')[0];

            // By default, 'dotnet test' prints the name of a skipped test, but not its reason.
            var notice = new XunitTest(first, $"{tests.Count()} of the tests in {project}: {tests.Key}");
            runner.OnMessage(new TestCaseStarting(first));
            runner.OnMessage(new TestStarting(notice));
            runner.OnMessage(new TestSkipped(notice, tests.Key));
            runner.OnMessage(new TestFinished(notice, executionTime: 0, output: ""));
            runner.OnMessage(new TestCaseFinished(first, executionTime: 0, testsRun: 1, testsFailed: 0, testsSkipped: 1));
        }
    }
}
