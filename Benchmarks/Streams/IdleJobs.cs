using System.Globalization;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Benchmarks.Streams;

/// <summary>Runs two instances with many recurring jobs, of which none is due.</summary>
internal static class IdleJobs
{
    private const string Name = "tenant-report";

    public static async Task<double> MeasureAsync(string connectionString, int count, Func<Task<double>> measure)
    {
        using IHost first = await StartAsync(connectionString), second = await StartAsync(connectionString);
        var jobs = first.Services.GetRequiredService<IRecurringJobs>();
        var cron = string.Create(CultureInfo.InvariantCulture, $"H {DateTime.UtcNow.AddHours(12).Hour} * * *");
        foreach (var tenants in Enumerable.Range(0, count).Chunk(100))
        {
            await Task.WhenAll(tenants.Select(tenant => jobs.SetAsync(Name, tenant.ToString(CultureInfo.InvariantCulture), cron)));
        }
        var result = await measure();

        // A low figure means nothing if the consumers have stopped working.
        await jobs.RunNowAsync(Name, "0");
        using var timeout = new CancellationTokenSource(TimeSpan.FromSeconds(30));
        while (await jobs.GetAsync(Name, "0") is not { History: [{ Outcome: RecurringJobOutcome.Succeeded }] })
        {
            await Task.Delay(10, timeout.Token);
        }
        await Task.WhenAll(first.StopAsync(), second.StopAsync());
        return result;
    }

    private static async Task<IHost> StartAsync(string connectionString)
    {
        var builder = Disk.CreateHostBuilder();
        builder.Configuration["ConnectionStrings:redis"] = connectionString;
        builder.Services.AddRedisCoordinationCore().NamedAfterHost().AddRecurringJob<Job>(Name, cron: null);
        var host = builder.Build();
        await host.StartAsync();
        return host;
    }

    private sealed class Job : IRecurringJob
    {
        public Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
