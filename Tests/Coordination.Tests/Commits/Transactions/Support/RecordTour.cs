using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Hosting.Internal;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>Uses histories, a migration, indexes and erasure in several partitions, on a topology or as a Redis user.</summary>
internal static class RecordTour
{
    private static readonly OrderedIndex<Account, long> s_byBalance = new("all", account => account.Balance);
    private static readonly UniquePerPartitionKeyIndex<Account, long> s_balance = new("balance", account => account.Balance);

    public static async Task RunAsync(string name, Func<Action<RedisCoordinationBuilder>, Task<TestHost>> startAsync)
    {
        var tenants = Enumerable.Range(0, 24).Select(i => $"tenant{i}").ToList();
        await using var old = await startAsync(app => Declare(app, name, factor: 1));
        foreach (var version in new[] { 0, 1 })
        {
            await Task.WhenAll(tenants.Select((tenant, i) => old.Store.TransactAsync(
                tx => tx.AppendAsync<Account>($"{tenant}/a", new Credited(tenant, i), version))));
        }
        await old.StopAsync();
        await using var current = await startAsync(app => Declare(app, name, factor: 2).Record<Account>(record => record
            .Index(s_byBalance)
            .Index(s_balance)));
        var store = current.Store;

        await Eventually.HoldsAsync(async () =>
        {
            await current.Get<IServiceProvider>().SkipWaitForReportsAsync();
            await current.Get<DeploymentRoot>().Migrations.CheckAsync(default);
            await current.Get<IRecurringJobs>().RunNowAsync(RecordMigrations.JobNameOf(name), RecordMigrations.JobArgument);
            Assert.Empty(await current.Get<IRecordMigrations>().ListAsync());
        }, "the migration has finished");

        var page = await store.Query(s_byBalance).ToPageAsync();
        Assert.Equal(tenants.Select(tenant => $"{tenant}/a"), page.Items.Select(item => item.Key));
        Assert.Equal("tenant5/a", (await store.FindAsync(s_balance, 15L, "tenant5"))?.Key);
        Assert.Equal(new Account(5), await store.GetAtVersionAsync<Account>("tenant5/a", 1));
        await store.WriteAsync(tx => tx.Delete<Account>("tenant5/a"));
        Assert.Empty(await store.ReadHistoryAsync<Account>("tenant5/a").ToListAsync());
        Assert.Equal(new ErasedEvents(24, 0), await current.Get<IConsumerGroups>().EraseAsync<Credited>(credited => credited.Amount < 12));
    }

    private static RedisCoordinationBuilder Declare(RedisCoordinationBuilder app, string name, int factor)
    {
        // Use a separate service name. Otherwise, the migration would wait for the hosts of other tests.
        app.Services.AddSingleton<IHostEnvironment>(new HostingEnvironment { ApplicationName = name });
        return app.Named(name, new Partitions("tenants", 8)).Record<Account>(record => record
            .Version(factor)
            .StartsWith<Credited>(credited => new Account(credited.Amount))
            .Fold<Credited>((account, credited) => new Account(account.Balance + (factor * credited.Amount))));
    }
}
