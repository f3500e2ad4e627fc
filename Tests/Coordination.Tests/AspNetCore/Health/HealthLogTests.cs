using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination.Tests.AspNetCore.Health;

[Trait("Speed", "Fast")]
public sealed class HealthLogTests
{
    [Fact]
    public async Task Only_a_lasting_finding_causes_a_warning_and_only_one_even_if_its_figures_change()
    {
        var results = new Queue<HealthCheckResult>(
        [
            HealthCheckResult.Healthy(),
            HealthCheckResult.Degraded("9 s late."),
            HealthCheckResult.Degraded("39 s late."),
            HealthCheckResult.Degraded("69 s late."),
            HealthCheckResult.Degraded("99 s late."),
            HealthCheckResult.Degraded("Paused."),
            HealthCheckResult.Unhealthy("Paused."),
            HealthCheckResult.Healthy(),
            HealthCheckResult.Unhealthy("Paused."),
        ]);
        var log = new LogLines();
        var services = new ServiceCollection().AddLogging(logging => logging.AddProvider(log));
        services.AddHealthChecks().AddCheck("mail", () => results.Dequeue()).LogChanges();
        await using var provider = services.BuildServiceProvider();

        while (results.Count > 0)
        {
            var report = await provider.GetRequiredService<HealthCheckService>().CheckHealthAsync();
            await provider.GetRequiredService<IHealthCheckPublisher>().PublishAsync(report, default);
        }

        string[] expected =
        [
            "Information: Health check mail is Degraded: 9 s late.",
            "Warning: Health check mail is Degraded: 69 s late.",
            "Warning: Health check mail is Degraded: Paused.",
            "Error: Health check mail is Unhealthy: Paused.",
            "Information: Health check mail is healthy again.",
            "Information: Health check mail is Unhealthy: Paused.",
        ];
        Assert.Equal(expected, log.Lines.Select(line => $"{line.Level}: {line.Text}"));
    }
}
