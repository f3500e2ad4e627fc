namespace AspireRedis.AppHost.Tests;

/// <summary>Checks that the services log no errors during a normal start, because errors would confuse new users.</summary>
[Collection(nameof(StartedAppHost))]
public sealed class QuietStartTests(StartedAppHost host)
{
    private const int Warning = 13;
    private const int Error = 17;

    [Fact]
    public async Task Normal_startup_logs_no_errors_and_no_consumer_warnings()
        // Does not check warnings, because some are legitimate on a busy machine. For example, Sentinel reports when it has received no CPU
        // time.
        => Assert.DoesNotContain(await host.StartLogs, e => e.Severity >= Error
            || (e.Severity >= Warning && e.Category.StartsWith("AspireRedis.Coordination.ConsumerGroup", StringComparison.Ordinal)));
}
