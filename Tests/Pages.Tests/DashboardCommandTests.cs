using Aspire.Hosting.ApplicationModel;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Pages.Tests;

/// <summary>Tests that a command on the dashboard succeeds only if all its steps have.</summary>
[Collection(nameof(StartedAppHost))]
public sealed class DashboardCommandTests(StartedAppHost host)
{
    private const string Worker = "notifications-worker";

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Command_succeeds_if_the_worker_restarts_and_all_orders_are_placed()
        => Assert.Equal("200 of 200 orders were placed.", await host.CommandAsync(Worker, "slow-consumer"));

    [Theory]
    [InlineData("slow-consumer", "restart")]
    [InlineData("stop-consumer", "start")]
    [Trait("Speed", "Long")]
    public async Task Command_fails_if_the_worker_does_not_come_up_again(string command, string step)
    {
        var worker = FindWorker();
        var invalidSetting = new EnvironmentCallbackAnnotation("Mail__PickupDelay", () => "no time");
        using var bound = new CancellationTokenSource(2 * StartedAppHost.Bound);
        worker.Annotations.Add(invalidSetting);
        try
        {
            var result = await host.App.ResourceCommands.ExecuteCommandAsync(Worker, command, bound.Token);

            Assert.False(result.Success);
            Assert.Contains($"{Worker} is not running after its {step}.", result.Message, StringComparison.Ordinal);
        }
        finally
        {
            worker.Annotations.Remove(invalidSetting);
            await host.CommandAsync(Worker, KnownResourceCommands.StartCommand);
        }

        await host.CommandAsync("inventory-api", "seed");
        await host.MailedAsync(await host.PlaceAsync("92", "lamp"));
    }

    [Fact]
    public async Task Command_fails_if_Aspire_refuses_one_of_its_steps()
    {
        var worker = FindWorker();
        var restart = worker.Annotations.OfType<ResourceCommandAnnotation>().Single(one => one.Name == "restart");
        var position = worker.Annotations.IndexOf(restart);
        var refusal = CommandResults.Failure("The orchestrator is busy.");
        worker.Annotations[position] = new ResourceCommandAnnotation(
            restart.Name, restart.DisplayName, restart.UpdateState, _ => Task.FromResult(refusal), null, null, null, null, null, false);
        try
        {
            var result = await host.App.ResourceCommands.ExecuteCommandAsync(Worker, "slow-consumer").WaitAsync(StartedAppHost.Bound);

            Assert.False(result.Success);
            Assert.Equal($"{Worker} could not restart: The orchestrator is busy.", result.Message);
        }
        finally
        {
            worker.Annotations[worker.Annotations.ToList().FindIndex(one => one is ResourceCommandAnnotation { Name: "restart" })] = restart;
        }
    }

    private IResource FindWorker()
        => host.App.Services.GetRequiredService<DistributedApplicationModel>().Resources.Single(resource => resource.Name == Worker);
}
