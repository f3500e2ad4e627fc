using System.Collections.Concurrent;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using AspireRedis.Tool;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Regions.Tests.Backups;

/// <summary>Tests restoring both regions. The backup drill in <c>Tests/Chaos</c> does the same with the whole shop.</summary>
public sealed class RestoreTests : OwnRegionsTests
{
    private RedisProcess[] Servers => [First(A), Second(A), First(B), Second(B)];

    [Fact]
    public async Task Restored_region_accepts_no_writes_until_an_operator_promotes_it()
    {
        var (client, inA, _) = await Regions.ActivateAsync();
        using var tool = new BackupTool(Regions.ConfigurationFor(A));
        var saved = await Regions.NumbersAsync(A);
        await tool.BackUpAsync(First(B));
        await client.WriteAsync(Durability.Region);

        First(A).Kill();
        Second(A).Kill();
        Assert.Contains("is running", await tool.RestoreAsync(First(A), ExitCode.Failed), StringComparison.Ordinal);
        await RestoreAllAsync(tool);
        await Task.WhenAll(Servers.Select(server => server.StartAsync()));

        await Eventually.TrueAsync(() => inA.Attention is not null, "the agent asks for an operator", TwoRegions.Bound);
        await Regions.UntilLeaseExpiresAsync();
        await Assert.ThrowsAsync<RegionNotActiveException>(() => client.WriteAsync());
        await tool.RunAsync(ExitCode.Failed, "resume");
        await tool.RunAsync(ExitCode.Failed, "promote", A);
        await tool.RunAsync(ExitCode.Success, "promote", A, "--accept-loss");

        await Regions.UntilAttachedAsync();
        Assert.Equal(saved, await Regions.NumbersAsync(B));
        await UntilAsync(() => client.WriteAsync(Durability.Region), "both regions have a new write");
    }

    [Fact]
    public async Task Restored_jobs_and_events_are_listed_and_wait_until_an_operator_resumes_them()
    {
        var (_, inA, _) = await Regions.ActivateAsync();
        using var tool = new BackupTool(Regions.ConfigurationFor(A));
        ConcurrentQueue<string> done = [];
        var handlersMayEnd = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        using var service = CreateService(done, handlersMayEnd);
        var groups = service.Services.GetRequiredService<IConsumerGroups>();
        await groups.CreateAsync("events:sale", "mail", StartPosition.Beginning);
        await groups.CreateAsync("events:sale", "stock", StartPosition.Beginning);
        await service.Services.GetRequiredService<IEventPublisher>().PublishAsync(new Sale(1));
        await service.Services.GetRequiredService<IRecurringJobs>().RunNowAsync("payout");
        await Regions.ExecuteAsync(A, First(A).Node, "ZADD", "events:late:{default}:schedule", 1, "due", long.MaxValue, "not due");
        await tool.BackUpAsync(First(A));
        await service.StartAsync();
        await Eventually.TrueAsync(() => done.Count == 3, "the service has done the work in the backup");
        done.Clear();

        // The operator forgets to stop the service and the agents.
        var message = await RestoreAllAsync(tool);
        handlersMayEnd.SetResult();
        await Task.WhenAll(Servers.Select(server => server.StartAsync()));
        await Eventually.TrueAsync(() => inA.Attention is not null, "the agent asks for an operator", TwoRegions.Bound);
        await Regions.UntilLeaseExpiresAsync();
        await tool.RunAsync(ExitCode.Success, "promote", A, "--accept-loss");

        const string Repeats = """
            all groups of events:late:{default}, scheduled events that are due: 1
            group mail of events:sale:{default}, unfinished events: 1
            group stock of events:sale:{default}, unfinished events: 1
            job payout is due
            """;
        Assert.Contains(Repeats, message, StringComparison.Ordinal);
        var reporter = service.Services.GetRequiredService<InstanceReporter>();
        await Eventually.TrueAsync(
            () => reporter.Describe().FailedChecks
                .Count(check => check.Description!.Contains(RestoreHold.Key, StringComparison.Ordinal)) == 3,
            "both groups and the job report that they wait", TwoRegions.Bound);
        Assert.Empty(done);

        await Regions.UntilAttachedAsync();
        await UntilAsync(() => groups.PauseAsync("events:sale", "mail"), "the group is paused");
        await tool.RunAsync(ExitCode.Success, "resume");

        await Eventually.TrueAsync(() => done.Count >= 2, "the job and a group run", TwoRegions.Bound);
        Assert.Equal(["payout", "stock"], done.Order());
        Assert.Equal(1, (await groups.DescribeAsync("events:sale", "mail"))!.Lag);
        await service.StopAsync();
    }

    /// <summary>Kills and restores all servers, and returns the tool's messages for the first one.</summary>
    private async Task<string> RestoreAllAsync(BackupTool tool)
    {
        Array.ForEach(Servers, server => server.Kill());
        var messages = await Task.WhenAll(Servers.Select(server => tool.RestoreAsync(server)));
        return messages[0];
    }

    private IHost CreateService(ConcurrentQueue<string> done, TaskCompletionSource handlersMayEnd)
    {
        var builder = TestHost.CreateBuilder(Regions[A].ConnectionString);
        builder.Configuration.AddJsonFile(Regions.ConfigurationFor(A));
        builder.AddRedisRegion();
        builder.Services.AddSingleton(done).AddSingleton(handlersMayEnd).AddRedisCoordinationCore().NamedAfterHost()
            .AddHandler<Sale, Worker>("mail")
            .AddHandler<Sale, Worker>("stock")
            .AddRecurringJob<Worker>("payout", "0 0 29 2 *");
        return builder.Build();
    }

    [RedisName("sale")]
    internal sealed record Sale(int Number);

    private sealed class Worker(ConcurrentQueue<string> done, TaskCompletionSource handlersMayEnd) : IEventHandler<Sale>, IRecurringJob
    {
        public Task HandleAsync(Sale message, EventContext context, CancellationToken cancellationToken)
        {
            done.Enqueue(context.Group);
            return handlersMayEnd.Task.WaitAsync(cancellationToken);
        }

        public Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken)
        {
            done.Enqueue(context.Name);
            return Task.CompletedTask;
        }
    }
}
