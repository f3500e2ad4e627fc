using Microsoft.Extensions.Hosting;
using Xunit.Sdk;

namespace AspireRedis.Coordination.Tests.Support.Releases;

/// <summary>Deploys generated releases under writes, and compares their records and indexes with a dictionary.</summary>
/// <remarks>Any release may migrate at any time, as if the reports of the instances were wrong and old jobs had stalled.</remarks>
internal sealed class ReleaseSimulation(int seed, Action<HostApplicationBuilder> connect, MigrationFault fault) : IAsyncDisposable
{
    private const int Releases = 6;
    private static readonly string[] s_groups = ["red", "blue"];

    private readonly Random _random = new(seed);
    private readonly SortedDictionary<string, Item> _model = new(StringComparer.Ordinal);
    private readonly List<ReleaseInstance> _writers = [];
    private readonly List<ReleaseInstance> _migrators = [];

    public int RefusedWrites { get; private set; }

    public int Repairs { get; private set; }

    public async Task RunAsync()
    {
        try
        {
            var release = new Release(HasHistory: seed % 2 == 0);
            Deploy(release);

            // A third of the runs start empty, so that old and new releases compete for the first write of each partition.
            await WriteAsync(_writers, count: seed % 3 == 0 ? 0 : 60);
            for (var number = 0; number < Releases; number++)
            {
                release = release.Next(_random);
                Deploy(release);
                await RunOverlappingReleasesAsync();
            }

            await RepairUntilHealthyAsync();
            await CompareAsync(_writers[^1]);
            await AssertNothingOldIsStoredAsync(release);
        }
        catch (XunitException e)
        {
            throw new XunitException($"Seed {seed} fails after:\n{string.Join('\n', _writers.Select(writer => writer.Release))}", e);
        }
    }

    public async ValueTask DisposeAsync()
    {
        foreach (var instance in _writers.Concat(_migrators))
        {
            await instance.DisposeAsync();
        }
    }

    private void Deploy(Release release)
    {
        _writers.Add(new ReleaseInstance(release, connect, fault));
        _migrators.Add(new ReleaseInstance(release, connect, fault));
    }

    private async Task RunOverlappingReleasesAsync()
    {
        for (var round = 0; round < 5; round++)
        {
            var isRollback = _random.Next(4) == 0;
            var older = _random.Next(3) == 0 ? _random.Next(_writers.Count) : _writers.Count - 2;
            var newer = isRollback ? older : _writers.Count - 1;
            List<ReleaseInstance> running = [_writers[older], _writers[newer]];
            await WriteAsync(running, count: 3);

            var period = _random.Next(2) == 0 ? TimeSpan.Zero : TimeSpan.MaxValue;
            var commitsUntilCrash = _random.Next(3) == 0 ? _random.Next(1, 60) : int.MaxValue;
            var migrating = _migrators[newer].MigrateAsync(period, commitsUntilCrash);
            var stalled = _random.Next(4) == 0 && older != newer ? _migrators[older].MigrateAsync(period) : Task.CompletedTask;
            await Task.WhenAll(migrating, stalled, WriteAsync(running, count: 6));
            await Task.WhenAll(running.Select(CompareAsync));

            if (_random.Next(5) == 0)
            {
                await RepairUntilHealthyAsync();
            }
        }
    }

    private async Task WriteAsync(List<ReleaseInstance> running, int count)
    {
        for (var i = 0; i < count; i++)
        {
            var instance = running[_random.Next(running.Count)];
            var tenant = _random.Next(4);
            var id = $"{tenant}/{_random.Next(12)}";
            if (_random.Next(8) == 0)
            {
                await instance.Code.DeleteAsync(instance.Store, id);
                _model.Remove(id);
                continue;
            }

            var group = _random.Next(30) == 0 ? Item.BadGroup : s_groups[_random.Next(s_groups.Length)];
            var item = new Item(id, $"{tenant}-{_random.Next(40)}", group, _random.Next(100));
            if (await Record.ExceptionAsync(() => WriteAsync(instance, item)) is { } failure)
            {
                await AssertRefusalIsJustifiedAsync(instance, item, failure);
            }
        }
    }

    private async Task WriteAsync(ReleaseInstance instance, Item item)
    {
        await instance.Code.WriteAsync(instance.Store, item);
        var earlier = instance.Release.HasHistory ? _model.GetValueOrDefault(item.Id) : null;
        _model[item.Id] = item with { Amount = item.Amount + (earlier?.Amount ?? 0) };
    }

    private async Task AssertRefusalIsJustifiedAsync(ReleaseInstance instance, Item item, Exception failure)
    {
        if (failure is FormatException && item.Group == Item.BadGroup)
        {
            return;
        }

        if (failure is DuplicateValueException duplicate)
        {
            Assert.Equal(item.Code, _model.GetValueOrDefault(duplicate.HolderId)?.Code);
            return;
        }

        // The remedy is to deploy the newest release. Removed indexes and added properties must not cause a write to be refused.
        var newer = _writers.Skip(_writers.IndexOf(instance)).Select(writer => writer.Release);
        var lacksIndex = newer.SelectMany(release => release.Indexes).Except(instance.Release.Indexes).Any();
        var lacksVersion = _writers[^1].Release.Classes.Count > instance.Release.Classes.Count;
        Assert.True(lacksIndex || lacksVersion, $"A write of {instance.Release} was refused: {failure}");

        // A concurrent migration may have removed the missing index since the refusal.
        if (await instance.IsHealthyAsync())
        {
            var repeated = await Record.ExceptionAsync(() => WriteAsync(instance, item));
            var isStillRefused = repeated is not (null or DuplicateValueException or FormatException);
            Assert.False(isStillRefused && await instance.IsHealthyAsync(), $"A healthy instance cannot write: {repeated}");
        }

        RefusedWrites++;
    }

    /// <summary>Runs only the newest release, and changes the blocking records, as docs/guides/migrations.md recommends.</summary>
    private async Task RepairUntilHealthyAsync()
    {
        var newest = _writers[^1];
        for (var run = 0; !await newest.IsHealthyAsync(); run++)
        {
            Assert.True(run < 3, "The migration does not finish after the repairs.");
            await _migrators[^1].MigrateAsync(TimeSpan.MaxValue);
            var progress = await newest.Code.MigrationOf(newest.Store).ReadProgressAsync(default);
            foreach (var (id, reason) in progress?.BlockingRecords ?? [])
            {
                var isDuplicate = _model.Values.Count(other => other.Code == _model[id].Code) > 1;
                Assert.True(isDuplicate || _model[id].Group == Item.BadGroup, $"A good record blocks the migration: {reason}");
                await WriteAsync(newest, new Item(id, $"repaired-{id}", s_groups[0], 1));
                Repairs++;
            }
        }
    }

    /// <summary>Checks that each read is right. It may throw instead, but only on a degraded instance.</summary>
    private async Task CompareAsync(ReleaseInstance instance)
    {
        var items = _model.Values.Select(item => item with { Amount = item.Amount * instance.Release.Factor }).ToList();

        // An instance reports only on the types that it declares changes for, or has used.
        await instance.Code.GetAsync(instance.Store, "missing");
        var isHealthy = await instance.IsHealthyAsync();
        var comparisons = instance.Release.Indexes.Select(index => CompareIndexAsync(index.Name, index.Kind));
        foreach (var comparison in comparisons.Append(CompareRecordsAsync()))
        {
            var failure = await Record.ExceptionAsync(() => comparison);
            var isAllowed = !isHealthy && failure is InvalidOperationException or InvalidDataException;
            Assert.True(failure is null || isAllowed, $"{instance.Release}: {failure}");
        }

        async Task CompareRecordsAsync()
            => Assert.Equal(items, await Task.WhenAll(items.Select(item => instance.Code.GetAsync(instance.Store, item.Id))));

        async Task CompareIndexAsync(string name, IndexKind kind)
        {
            if (kind == IndexKind.UniqueCode)
            {
                Assert.Equal(_model.Keys, await Task.WhenAll(items.Select(item => instance.Code.FindAsync(instance.Store, name, item))));
                return;
            }

            foreach (var group in kind == IndexKind.ByGroup ? s_groups : new string?[] { null })
            {
                var members = group is null ? items.OrderBy(item => item.Amount) : items.Where(item => item.Group == group);
                var expected = members.Select(item => item.Id).ToList();
                var actual = await instance.Code.ListAsync(instance.Store, name, group);
                Assert.Equal(expected.Order(), actual.Order());

                // Until a history is rebuilt, its position comes from the earlier fold.
                Assert.True(!isHealthy || expected.SequenceEqual(actual), $"The order of '{name}' is wrong.");
            }
        }
    }

    private async Task AssertNothingOldIsStoredAsync(Release release)
    {
        var store = (RedisStore)_writers[^1].Store;
        var type = store.Records.Find(release.Classes[^1])!;
        foreach (var key in _model.Keys.Select(type.KeyOf))
        {
            var stored = StoredRecord.Parse(key, (await store.Storage.ReadAsync(key, default)).Value);
            Assert.Equal(release.Classes.Count, stored!.Version);
            Assert.Equal(release.Indexes.Count, Memberships.Of(stored).Lists.Length);
        }
    }
}
