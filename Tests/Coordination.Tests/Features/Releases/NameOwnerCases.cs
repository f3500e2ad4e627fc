using System.Collections.Concurrent;
using AspireRedis.Coordination.Tests.Features.Releases.Support;
using AspireRedis.Harness;
using AspireRedis.Testing;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Features.Releases;

[Trait("Speed", "Fast")]
public sealed class MemoryNameOwnerTests : NameOwnerCases
{
    private readonly InMemoryRedis _redis = new(TimeProvider.System);

    protected override void Connect(HostApplicationBuilder builder)
    {
        base.Connect(builder);
        builder.Services.UseInMemoryRedis(_redis);
    }
}

public sealed class ClusterNameOwnerTests(ClusterFixture servers) : NameOwnerCases, IClassFixture<ClusterFixture>
{
    public override async ValueTask InitializeAsync()
    {
        ConnectionString = servers.ConnectionString;
        await servers.FlushAsync();
    }
}

public sealed class RedisUserNameOwnerTests(RedisFixture servers) : NameOwnerCases, IClassFixture<RedisFixture>
{
    public override async ValueTask InitializeAsync()
    {
        await servers.FlushAsync();
        var rules = new RedisAccessRules("shop").Records("entry").Handles("erasure", "events:deleted");
        ConnectionString = $"{servers.ConnectionString},{await servers.Redis.AddUserAsync(rules)}";
    }

    [Fact]
    public async Task Records_and_streams_of_an_earlier_version_stay_shared()
    {
        await servers.Redis.OnEachPrimaryAsync("SET", "entry:partitions", "the default partition\tUsers.Entry in the assembly Users");
        await servers.Redis.OnEachPrimaryAsync("SET", "events:deleted:partitions", "the default partition");
        await WriteAsUsersAsync(await StartAsync("Users"));
        var files = await StartAsync("Files");

        await WriteAsFilesAsync(files);

        Assert.Equal(new OfFiles.Entry("report.pdf"), await files.Store().GetAsync<OfFiles.Entry>("7"));
        Assert.Equal([2L], await servers.Redis.OnEachPrimaryAsync("XLEN", "events:deleted:{default}"));
    }

    [Fact]
    public async Task Owners_of_keyed_timers_that_an_earlier_version_has_listed_stay_valid()
    {
        const string List = "events:deleted:{default}:state:timers:deleted";
        await servers.Redis.OnEachPrimaryAsync("SET", "events:deleted:partitions", "the default partition");
        await servers.Redis.OnEachPrimaryAsync("SET", List, "00000000000000aa Users\tUsers.Deleted, Users");
        var files = await StartAsync("Files");
        var users = await StartAsync("Users");

        var refusal = await Assert.ThrowsAsync<InvalidOperationException>(
            () => files.Store().WriteAsync(tx => tx.Schedule(new OfFiles.Deleted(7), TimeSpan.FromDays(1), key: "7")));
        await users.Store().WriteAsync(tx => tx.Schedule(new OfUsers.Deleted(7), TimeSpan.FromDays(1), key: "7"));

        Assert.Matches(" Users .*'deleted'", refusal.Message);
        Assert.StartsWith("Warning name:KeyedTimer:deleted ", (await ReadinessOfAsync(files)).Data.Findings(), StringComparison.Ordinal);
    }
}

/// <summary>The services Users and Files each have a record and an event, with the same names but another meaning.</summary>
public abstract class NameOwnerCases : ReleaseHosts
{
    [Fact]
    public async Task Event_of_another_service_does_not_reach_the_handler_of_its_name()
    {
        var users = await StartAsync("Users", redis => redis.AddHandler<OfUsers.Deleted, Eraser>("erasure"));
        await users.Store().WriteAsync(tx => tx.Publish(new OfUsers.Deleted(1)));
        var files = await StartAsync("Files");

        var refusal = await Assert.ThrowsAsync<InvalidOperationException>(
            () => files.Store().WriteAsync(tx => tx.Publish(new OfFiles.Deleted(7))));

        Assert.Matches(" Users .*'deleted'", refusal.Message);
        Assert.StartsWith("Warning name:Event:deleted ", (await ReadinessOfAsync(files)).Data.Findings(), StringComparison.Ordinal);
        await users.Store().WriteAsync(tx => tx.Publish(new OfUsers.Deleted(2)));
        await Eventually.HoldsAsync(() => Task.Run(() => Assert.Equal(["1", "2"], Notes.Order())), "only the two users are erased");
    }

    [Fact]
    public async Task Record_of_another_service_can_be_read_but_neither_replaced_nor_deleted()
    {
        await WriteAsUsersAsync(await StartAsync("Users"));
        var files = await StartAsync("Files");

        var refusal = await Assert.ThrowsAsync<InvalidOperationException>(
            () => files.Store().WriteAsync(tx => tx.Set("7", new OfFiles.Entry("report.pdf"))));
        await Assert.ThrowsAsync<InvalidOperationException>(() => files.Store().WriteAsync(tx => tx.Delete<OfFiles.Entry>("7")));

        Assert.Contains("redis.Shares(\"entry\")", refusal.Message, StringComparison.Ordinal);
        Assert.Equal(new OfFiles.Entry("Ann"), await files.Store().GetAsync<OfFiles.Entry>("7"));
        var health = await ReadinessOfAsync(files);
        Assert.Equal((HealthStatus.Degraded, refusal.Message), (health.Status, health.Description));
    }

    [Fact]
    public async Task Service_that_handles_with_its_own_class_does_not_become_the_owner()
    {
        await StartAsync("Users", redis => redis.AddHandler<OfUsers.Deleted, Eraser>("erasure"));

        await WriteAsFilesAsync(await StartAsync("Files"));

        await Eventually.HoldsAsync(() => Task.Run(() => Assert.Equal(["7"], Notes)), "the event is handled");
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Service_that_shares_is_neither_refused_nor_listed(bool hasNameOptions)
    {
        await WriteAsFilesAsync(await StartAsync("Files", Share));
        await WriteAsUsersAsync(await StartAsync("Users"));
        var sharing = await StartAsync("Files", Share);

        await WriteAsFilesAsync(sharing);

        Assert.Equal(new OfFiles.Entry("report.pdf"), await sharing.Store().GetAsync<OfFiles.Entry>("7"));
        var notSharing = await StartAsync("Files");
        await Assert.ThrowsAsync<InvalidOperationException>(() => WriteAsFilesAsync(notSharing));

        void Share(RedisCoordinationBuilder redis)
        {
            if (hasNameOptions)
            {
                redis.Record<OfFiles.Entry>(record => record.Name("entry"));
                redis.ConfigureEvent<OfFiles.Deleted>(events => events.Name = "deleted");
                return;
            }

            redis.Shares("entry").Shares("deleted");
        }
    }

    [Fact]
    public async Task Refusal_ends_when_the_owner_uses_the_same_class()
    {
        await WriteAsUsersAsync(await StartAsync("Users"));
        var files = await StartAsync("Files");
        await Assert.ThrowsAsync<InvalidOperationException>(() => WriteAsFilesAsync(files));

        await WriteAsFilesAsync(await StartAsync("Users"));
        await WriteAsFilesAsync(files);

        Assert.Empty(files.Services.Deployment().Store.Owners.Refusals);
    }

    protected static Task WriteAsUsersAsync(IHost host) => host.Store().WriteAsync(tx =>
    {
        tx.Set("7", new OfUsers.Entry("Ann"));
        tx.Publish(new OfUsers.Deleted(1));
    });

    protected static Task WriteAsFilesAsync(IHost host) => host.Store().WriteAsync(tx =>
    {
        tx.Set("7", new OfFiles.Entry("report.pdf"));
        tx.Publish(new OfFiles.Deleted(7));
    });

    protected Task<IHost> StartAsync(string service, Action<RedisCoordinationBuilder>? configure = null)
    {
        Service = service;
        return DeployAsync(1, redis =>
        {
            redis.Services.AddSingleton(Notes);
            configure?.Invoke(redis);
        });
    }

    protected static class OfUsers
    {
        [RedisName("entry")]
        public sealed record Entry(string Name);

        [RedisName("deleted")]
        public sealed record Deleted(int Id);
    }

    protected static class OfFiles
    {
        [RedisName("entry")]
        public sealed record Entry(string Name);

        [RedisName("deleted")]
        public sealed record Deleted(int Id);
    }

    private sealed class Eraser(ConcurrentQueue<string> erased) : IEventHandler<OfUsers.Deleted>
    {
        public Task HandleAsync(OfUsers.Deleted message, EventContext context, CancellationToken cancellationToken)
        {
            erased.Enqueue($"{message.Id}");
            return Task.CompletedTask;
        }
    }
}
