namespace AspireRedis.UpgradeService.Parts;

#if FORMAT_1
/// <summary>Format 1 has no projections.</summary>
internal sealed class Deletions : Part
{
    public static Task WorkAsync() => Task.CompletedTask;

    public override RedisAccessRules Allow(RedisAccessRules rules) => rules;

    public override Task BeginAsync() => Task.CompletedTask;
}
#else
[RedisName("tab")]
internal sealed record Tab;

/// <summary>An event of a tab. Each history of one id has another guest.</summary>
[RedisName("served")]
internal sealed record Served(string Guest);

/// <summary>The versions of a guest's events, in the order in which they were applied.</summary>
[RedisName("guest-row")]
internal sealed record GuestRow(string Versions);

/// <summary>Histories of one id that are deleted before a projection has applied them. Only later formats than 2 count them all.</summary>
internal sealed class Deletions : Part
{
    private const string Id = "table";
    private const string Complete = "123";
    private const int Rounds = 20;

    /// <summary>Runs beside an instance of another release, which takes some of the changes.</summary>
    public static async Task WorkAsync()
    {
        foreach (var number in Numbers(1, Rounds))
        {
            var guest = $"{Release}-{number}";
            Notes.Add("guests of the rollout", guest);
            await ServeAsync(Release, guest, count: 2, deletes: false);
            await ServeAsync(Release, guest, count: 1, deletes: true);
        }
    }

    public override RedisAccessRules Allow(RedisAccessRules rules)
        => rules.Histories("tab").Publishes("events:served").Projects("guest-row", "tab");

    public override void Declare(RedisCoordinationBuilder redis, bool works)
    {
        redis.Record<Tab>(record => record.StartsWith<Served>(_ => new Tab()).Fold<Served>((tab, _) => tab));
        if (works)
        {
            redis.Record<GuestRow>(record => record.Projects<Tab>(new GuestRow(""), tab => tab
                .On<Served>(e => e.Event.Guest, (row, e) => new GuestRow($"{row.Versions}{e.Version}"))));
        }
    }

    public override async Task BeginAsync()
    {
        await ServeAsync(Id, "first", count: 1, deletes: false);
        await EventuallyAsync("the first build has finished", true, IsBuiltAsync);
        await EventuallyAsync("the first event of a guest", "1", () => VersionsOfAsync("first"));
    }

    public override async Task FinishAsync()
    {
        if (BeganWithFormat1)
        {
            return;
        }

        if (Run > 1)
        {
            // After the rollback, the earlier release continues from the position that the later one has left.
            await ServeAsync(Id, "third", count: 1, deletes: false);
            await Store.CatchUpAsync<Tab>(Id);
            return;
        }

        await EventuallyAsync("a deleted history counts in the rows of the earlier release", Complete, ProbeAsync);
        await ServeAsync(Id, "first", count: 2, deletes: true);
        await ServeAsync(Id, "second", count: 3, deletes: true);
        await ServeAsync(Id, "third", count: 2, deletes: false);
        await Store.CatchUpAsync<Tab>(Id);
    }

    public override async Task VerifyAsync()
    {
        if (BeganWithFormat1)
        {
            return;
        }

        Expect("the events of the first guest", Complete, await VersionsOfAsync("first"));
        Expect("the events of the second guest", Complete, await VersionsOfAsync("second"));
        Expect("the events of the third guest", Run > 1 ? Complete : "12", await VersionsOfAsync("third"));
        foreach (var guest in Notes.Of("guests of the rollout"))
        {
            var versions = await VersionsOfAsync(guest);
            Expect($"the events {versions} of {guest} are in order, and none counts twice", true, Complete.StartsWith(versions, StringComparison.Ordinal));
        }
    }

    // A read waits only a few seconds for a build, and all other parts begin at the same time.
    private static async Task<bool> IsBuiltAsync()
    {
        try
        {
            await Store.GetAsync<GuestRow>("first");
            return true;
        }
        catch (ProjectionNotReadyException)
        {
            return false;
        }
    }

    private static async Task<string> ProbeAsync()
    {
        var guest = $"{Guid.NewGuid()}";
        await ServeAsync(guest, guest, count: 3, deletes: true);
        await Store.CatchUpAsync<Tab>(guest);
        return await VersionsOfAsync(guest);
    }

    private static async Task<string> VersionsOfAsync(string guest) => (await Store.GetAsync<GuestRow>(guest))?.Versions ?? "";

    private static Task ServeAsync(string id, string guest, int count, bool deletes) => Store.TransactAsync(
        async tx =>
        {
            await Task.WhenAll(Numbers(1, count).Select(_ => tx.AppendAsync<Tab>(id, new Served(guest))));
            if (deletes)
            {
                tx.Delete<Tab>(id);
            }
        },
        Patience);
}
#endif
