using System.Collections.Concurrent;
using AspireRedis.Harness;
using AspireRedis.Testing;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Coordination.Tests.Registration;

/// <summary>Gives records, locks, tenants, jobs and sagas the same ids, which resemble parts of the library's keys.</summary>
public sealed class HostileIdTests
{
    private static readonly UniqueIndex<Job, string> s_jobName = new("name", job => job.Name);
    private static readonly string[] s_parts =
    [
        "a", ":fence", ":queue", ":shared:holders", ":record", ":run", ":dead", "fence", "catalog", "migration", "partitions",
        "history:", "signals:", "report:", "{default}", "{default}:", "{", "}", "}:", ":", "/", "*", "[", "%", " ", "\0", "\n", "ÿ",
    ];

    // Each of these names the key of another one, or of the library, if a key is built carelessly.
    private static readonly string[] s_collisions =
        ["a", "a:fence", "a:queue", "a\0b", "fence", "catalog", "{default}", "{default}:a", "report:a:run", "report:a:run:fence"];

    [Theory]
    [InlineData(1, false)]
    [InlineData(2, false)]
    [InlineData(3, false)]
    [InlineData(4, true)]
    public async Task Ids_that_look_like_keys_of_the_library_stay_separate(int seed, bool isInMemory)
    {
        var random = new Random(seed);
        var generated = Enumerable.Range(0, 40).Select(_ => string.Concat(random.GetItems(s_parts, random.Next(1, 4))));
        var ids = s_collisions.Union(generated).ToArray();
        random.Shuffle(ids);
        var tenants = ids.Where(id => !id.Any(char.IsControl)).ToArray();
        var trips = ids.Where(id => !id.Contains('/') || tenants.Contains(id)).ToArray();
        var seen = new ConcurrentQueue<string>();
        await using var servers = await OwnServers.StartAsync();
        await using var host = await TestHost.StartAsync(servers.ConnectionString, redis =>
        {
            redis.Services.AddSingleton(seen);
            redis.Record<Job>(record => record.Index(s_jobName))
                .ConfigureEvent<Work>(work => work.FairnessKey = item => item.Tenant)
                .AddHandler<Work, Handler>("workers")
                .AddRecurringJob<Handler>("report", cron: null)
                .AddSaga<Trip>(trip => trip
                    .WaitFor<Opened>("open", TimeSpan.FromDays(1), (state, _) => state)
                    .WaitFor<Named>("name", TimeSpan.FromDays(1), (_, named) => new Trip(named.Name)));
            if (isInMemory)
            {
                redis.Services.UseInMemoryRedis(new InMemoryRedis(TimeProvider.System));
            }
        });
        var jobs = host.Get<IRecurringJobs>();

        await WriteEachAsync(ids, (tx, id) => tx.Set(id, new Job(id)));
        // The locks have the prefix of the records.
        var names = ids.Select(id => LeaseName.From($"job:{id}")).ToArray();
        var leases = await Task.WhenAll(names.Select(name => host.Leases.TryAcquireAsync(name)));
        Assert.All(leases, Assert.NotNull);
        await WriteEachAsync(tenants, (tx, id) => tx.Publish(new Work(id)));
        await Task.WhenAll(ids.Select(id => jobs.SetAsync("report", id, "0 0 29 2 *")));
        await Task.WhenAll(ids.Select(id => jobs.RunNowAsync("report", id)));
        await WriteEachAsync(trips, (tx, id) => tx.Start(id, new Trip("")));
        await WriteEachAsync(trips, (tx, id) => tx.Signal<Trip>(id, new Named(id)));

        // A saga that ends deletes its signals, while the others still keep theirs.
        foreach (var id in trips.Order(StringComparer.Ordinal))
        {
            await host.Store.WriteAsync(tx => tx.Signal<Trip>(id, new Opened()));
            await Eventually.TrueAsync(
                async () => await host.Get<ISagas>().GetAsync<Trip>(id) is { HasEnded: true } trip && trip.State.Name == id,
                $"the saga '{Uri.EscapeDataString(id)}' ends with its own signal");
        }
        string[] expected = [.. tenants.Select(id => $"tenant {id}"), .. ids.Select(id => $"job {id}")];
        await Eventually.TrueAsync(() => seen.Count >= expected.Length, "all events and jobs have run");
        Assert.Equal(expected.Order(StringComparer.Ordinal), seen.Order(StringComparer.Ordinal));
        if (!isInMemory)
        {
            var finder = new LeaseFinder(host.Get<RedisDeployment>(), (_, _) => Task.FromResult(0L));
            await Eventually.HoldsAsync(async () => Assert.Equal(
                names.Select(HashTag.OrDefault).ToHashSet(),
                (await finder.FindAsync(null, default)).Items.Select(lease => lease.Status.Resource).ToHashSet()), "only these locks are listed");
        }
        await Task.WhenAll(leases.Select(lease => lease!.DisposeAsync().AsTask()));
        foreach (var id in ids)
        {
            Assert.Equal(new Job(id), await host.Store.GetAsync<Job>(id));
        }

        Task WriteEachAsync(string[] all, Action<IRedisTransaction, string> write)
            => Task.WhenAll(all.Select(id => host.Store.WriteAsync(tx => write(tx, id))));
    }

    [Theory]
    [InlineData("work")]
    [InlineData("lock")]
    public async Task Record_type_cannot_have_the_name_of_a_stream_or_of_the_locks(string name)
    {
        var refusal = await Assert.ThrowsAsync<InvalidOperationException>(() => TestHost.StartAsync("unused", redis => redis
            .ConfigureEvent<Work>(work => work.Stream = "work")
            .Record<Job>(record => record.Name(name))
            .Services.UseInMemoryRedis()));

        Assert.Contains("Configure another Name", refusal.Message, StringComparison.Ordinal);
    }

    [RedisName("job")]
    private sealed record Job(string Name);

    [RedisName("work")]
    private sealed record Work(string Tenant);

    [RedisName("trip")]
    private sealed record Trip(string Name);

    [RedisName("opened")]
    private sealed record Opened(int Door = 1);

    [RedisName("named")]
    private sealed record Named(string Name);

    private sealed class Handler(ConcurrentQueue<string> seen) : IEventHandler<Work>, IRecurringJob
    {
        public Task HandleAsync(Work message, EventContext context, CancellationToken cancellationToken)
        {
            seen.Enqueue($"tenant {message.Tenant}");
            return Task.CompletedTask;
        }

        public Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken)
        {
            seen.Enqueue($"job {context.Argument}");
            return Task.CompletedTask;
        }
    }
}
