using AspireRedis.Coordination.Tests.Support.Processes;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Features.Processes;

/// <summary>Checks generated processes against a model. Set <c>PROCESS_SEED</c> for other processes and faults.</summary>
public abstract class ProcessModelCases : TestHosts
{
    private static readonly int s_seed = int.TryParse(Environment.GetEnvironmentVariable("PROCESS_SEED"), out var seed) ? seed : 1;

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public async Task Generated_processes_complete_or_are_undone_in_order_or_are_visibly_stuck(int number)
    {
        var violations = await new ProcessScenario((100 * s_seed) + number, StartAsync).RunAsync(FailOver);

        Assert.True(violations.Count == 0, string.Join('\n', violations));
    }

    [Fact]
    public async Task Model_finds_a_planted_fault_that_forgets_to_undo_failed_steps()
    {
        var violations = await new ProcessScenario(seed: 1, StartAsync, hasPlantedFault: true).RunAsync(failOver: () => { });

        Assert.Contains(violations, violation => violation.StartsWith("Wrong effects", StringComparison.Ordinal));
    }

    protected abstract void ChooseDeployment(HostApplicationBuilder builder);

    protected override void Connect(HostApplicationBuilder builder)
    {
        ChooseDeployment(builder);
        FaultyStorage.AddTo(builder.Services, hasPlantedFault: false);
    }

    protected virtual void FailOver()
    {
    }
}
