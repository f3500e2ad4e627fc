using System.Collections.Concurrent;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using AspireRedis.Puppet.StreamWorkers;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

/// <summary>Kills consumer processes and primaries while tenants publish, and one of them has a backlog.</summary>
[Trait("Speed", "Long")]
public sealed class TenantKillTests(ITestOutputHelper output)
{
    private const string Stream = "events:booking";
    private const int Workers = 3;
    private const int Rounds = 9;
    private const int AccountsPerTenant = 4;
    private const int Backlog = 500;

    private static readonly TimeSpan s_bound = TimeSpan.FromMinutes(2);
    private static readonly string[] s_tenants = ["busy", "ann", "bob", "cat", "dan", "eve"];

    private readonly ConcurrentDictionary<string, int> _published = new();

    [Theory]
    [InlineData(false, true)]
    [InlineData(true, true)]
    [InlineData(false, false)]
    public async Task Each_event_takes_effect_once_and_in_order_despite_kills_and_failovers(
        bool hasPartitions, bool publisherHasKeys)
    {
        await using var servers = await OwnServers.StartAsync(new RedisTopologyOptions());
        await using var host = await TestHost.StartAsync(servers.ConnectionString, redis =>
        {
            if (publisherHasKeys)
            {
                TenantWorkerCommand.AddTypes(redis, hasPartitions);
            }
        });
        using var stopping = new CancellationTokenSource();
        // Events without their keys form one sequence, so only one handler runs at a time.
        var slowdown = publisherHasKeys ? 1 : 10;
        var publishing = Task.WhenAll(s_tenants.Select(tenant => PublishAsync(host, tenant, slowdown, stopping.Token)));
        var workers = new Queue<ServiceProcess>(Enumerable.Range(0, Workers).Select(_ => StartWorker()));
        try
        {
            for (var round = 1; round <= Rounds; round++)
            {
                await WaitForProgressAsync(host, 500 / slowdown);
                await using var oldest = workers.Dequeue();
                Assert.False(oldest.HasExited, oldest.Output);
                oldest.Kill();
                workers.Enqueue(StartWorker());
                if (round % 3 == 2)
                {
                    await FailOverAsync(servers);
                }
            }

            await stopping.CancelAsync();
            await publishing.WaitAsync(s_bound);
            await WaitUntilDrainedAsync(host);
        }
        finally
        {
            await stopping.CancelAsync();
            foreach (var worker in workers)
            {
                await worker.DisposeAsync();
            }
        }

        var ledgers = await ReadLedgersAsync(host);
        var takenOver = ledgers.Values.Sum(ledger => ledger.TakenOver);
        output.WriteLine($"{_published.Values.Sum()} events were published, and {takenOver} were taken over.");
        Assert.All(ledgers, account => Assert.Null(account.Value.FirstWrong));
        Assert.All(ledgers, account => Assert.Equal(_published[account.Key], account.Value.Count));
        Assert.True(takenOver > 0, "No kill has hit a running handler.");

        ServiceProcess StartWorker() => PuppetProcess.Start("tenants", [servers.ConnectionString, $"{hasPartitions}"]);
    }

    private static IEnumerable<string> AccountsOf(string tenant)
        => Enumerable.Range(0, AccountsPerTenant).Select(number => $"{tenant}-{number}");

    /// <summary>Kills the primary, and starts it again as a replica.</summary>
    private static async Task FailOverAsync(OwnServers servers)
    {
        await servers.Redis.WaitUntilCompleteAsync();
        var primary = await servers.Redis.CurrentPrimaryAsync();
        servers.Redis[primary].Kill();
        await servers.Redis.WaitForPrimaryOtherThanAsync(primary);
        await servers.Redis[primary].StartAsync();
    }

    private static async Task WaitForProgressAsync(TestHost host, int events)
    {
        var goal = await CountEffectsAsync() + events;
        await Eventually.TrueAsync(async () => await CountEffectsAsync() >= goal, "the group makes progress", s_bound);

        async Task<int> CountEffectsAsync()
        {
            var ledgers = await ReadLedgersAsync(host);
            return ledgers.Values.Sum(ledger => ledger.Count);
        }
    }

    private static Task WaitUntilDrainedAsync(TestHost host) => Eventually.HoldsAsync(async () =>
    {
        var groups = host.Get<IConsumerGroups>();
        var status = await groups.DescribeAsync(Stream, "g");
        Assert.True(status is { Lag: 0, Pending: 0, DeadLetters: 0 }, $"{status}");
        Assert.Empty(await groups.ListBacklogsAsync(Stream, "g"));
    }, "all events have ended", s_bound);

    private static Task<Dictionary<string, BookingLedger>> ReadLedgersAsync(TestHost host)
    {
        return RetryAsync(() => host.Store.TransactAsync(async tx =>
        {
            var accounts = s_tenants.SelectMany(AccountsOf).ToList();
            var ledgers = await Task.WhenAll(accounts.Select(tx.GetAsync<BookingLedger>));
            return accounts.Zip(ledgers).ToDictionary(pair => pair.First, pair => pair.Second ?? new BookingLedger());
        }));
    }

    private static async Task<T> RetryAsync<T>(Func<Task<T>> callAsync)
    {
        using var timeout = new CancellationTokenSource(s_bound);
        while (true)
        {
            try
            {
                return await callAsync();
            }
            catch (Exception e) when (RedisFailure.IsOutage(e) || e is TimeoutException)
            {
                await Task.Delay(50, timeout.Token);
            }
        }
    }

    /// <summary>Publishes at a steady rate. A repeated call can append duplicates, which have the same event id.</summary>
    private async Task PublishAsync(TestHost host, string tenant, int slowdown, CancellationToken stopping)
    {
        for (var number = 0; !stopping.IsCancellationRequested; number++)
        {
            await RetryAsync(() => host.Store.TransactAsync(tx => Publish(tx, number), CancellationToken.None));
            foreach (var account in AccountsOf(tenant))
            {
                _published[account] = number + 1;
            }

            if (tenant != "busy" || number >= Backlog)
            {
                await Task.Delay(TimeSpan.FromMilliseconds(150 * slowdown), CancellationToken.None);
            }
        }

        Task<int> Publish(IRedisTransaction tx, int number)
        {
            foreach (var account in AccountsOf(tenant))
            {
                tx.Publish(new Booking(tenant, account, number), eventId: $"{account}/{number}");
            }

            return Task.FromResult(number);
        }
    }
}
