using AspireRedis.Coordination;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Puppet;

internal static class AskCommand
{
    /// <summary>Runs a service with a job on the connections <c>redis</c> and <c>archive</c>. The arguments are its settings.</summary>
    public static async Task RunAsync(string[] arguments)
    {
        var builder = Host.CreateEmptyApplicationBuilder(new() { Args = arguments });
        builder.Services.AddHostedService<Greeter>();
        builder.Services.AddRedisCoordinationCore().Configure(Name).AddRecurringJob<Report>("report", "0 0 29 2 *");
        builder.Services.AddRedisCoordinationCore("archive").Configure(Name).AddRecurringJob<Report>("old-report", "0 0 29 2 *");
        await builder.Build().RunAsync();
    }

    private static void Name(RedisCoordinationOptions options) => options.ApplicationName = "Puppet";

    private sealed class Greeter : IHostedService
    {
        public Task StartAsync(CancellationToken cancellationToken)
            => Console.Out.WriteLineAsync("The service has started.", cancellationToken);

        public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;
    }

    private sealed class Report : IRecurringJob
    {
        public Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
