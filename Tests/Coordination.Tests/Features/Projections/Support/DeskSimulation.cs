using System.Diagnostics;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using AspireRedis.Puppet.Projecting;

namespace AspireRedis.Coordination.Tests.Features.Projections.Support;

/// <summary>Causes faults in random order while writers append. After each fault, it compares the rows with a plain replay.</summary>
internal sealed class DeskSimulation(LocalDeployment servers, Random random, ProjectionDefect defect, ITestOutputHelper output)
    : IAsyncDisposable
{
    private const int Tickets = 60;

    // No writer appends to this ticket, so a step knows which of its events are new.
    private const string QuietTicket = "t0";

    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(60);

    private readonly List<DeskInstance> _instances = [];
    private readonly ShiftedClock _clock = new();

    // The last known build of each version, and the histories that were deleted before it.
    private readonly Dictionary<int, (string Id, HashSet<string> Lacking)> _builds = [];
    private TestHost _writer = null!;
    private DeskWriters _writers = null!;

    public async Task RunAsync(int rounds, Func<Random, Task> failOverAsync)
    {
        _writer = await TestHost.StartAsync(servers.ConnectionString, DeskWriters.Declare);
        _writers = new DeskWriters(_writer.Store, Tickets);
        await _writer.Store.OpenAsync(Tickets);
        await StartInstanceAsync(version: 1);
        await StartInstanceAsync(version: 1);
        await CompareAsync("start", mayBuild: true);

        // Only the steps without a build have deletions. Otherwise, the model could not know which came first.
        (string Name, bool MayBuild, Func<Task> RunAsync)[] steps =
        [
            ("paused group", false, PauseAsync),
            ("kill -9", false, () => KillAsync(duringRebuild: false)),
            ("kill -9 during a rebuild", true, () => KillAsync(duringRebuild: true)),
            ("failover", false, () => FailOverAsync(failOverAsync, duringRebuild: false)),
            ("failover during a rebuild", true, () => FailOverAsync(failOverAsync, duringRebuild: true)),
            ("lost replies", false, () => LoseRepliesAsync(duringRebuild: false)),
            ("lost replies during a rebuild", true, () => LoseRepliesAsync(duringRebuild: true)),
            ("release or rollback", true, ChangeVersionAsync),
            ("release or rollback", true, ChangeVersionAsync),
            ("rebuild", true, () => RebuildAsync(AnyInstance())),
            ("frozen worker", false, () => FreezeAsync(duringRebuild: false)),
            ("frozen worker during a rebuild", true, () => FreezeAsync(duringRebuild: true)),
        ];
        for (var round = 0; round < rounds; round++)
        {
            random.Shuffle(steps);
            foreach (var (name, mayBuild, runAsync) in steps)
            {
                await _writers.RunDuringAsync(runAsync, deletes: !mayBuild);
                await CompareAsync(name, mayBuild);
            }
        }
    }

    public async ValueTask DisposeAsync()
    {
        await Task.WhenAll(_instances.Select(instance => instance.DisposeAsync().AsTask()));
        await _writer.DisposeAsync();
    }

    private static Task RepeatAsync(Func<Task> callAsync) => Eventually.HoldsAsync(callAsync, "the call succeeds", s_bound);

    private DeskInstance AnyInstance() => _instances[random.Next(_instances.Count)];

    private async Task StartInstanceAsync(int version)
    {
        var instance = new DeskInstance(version, defect);
        await instance.StartAsync(servers.ConnectionString, _clock);
        _instances.Add(instance);
    }

    private Task UntilAppendsAsync(int count) => _writers.UntilAppendsAsync(count);

    /// <summary>Lets several deleted histories of one id wait.</summary>
    private async Task PauseAsync()
    {
        var instance = AnyInstance();
        var group = $"team-figures@v{instance.Version}";
        await instance.Host.Get<IConsumerGroups>().PauseAsync("ticket:changes", group);
        await UntilAppendsAsync(200);
        await instance.Host.Get<IConsumerGroups>().ResumeAsync("ticket:changes", group);
    }

    private async Task RebuildAsync(DeskInstance instance)
    {
        await RepeatAsync(() => instance.Host.Get<IProjections>().RebuildAsync<TeamFigures>());
        if (random.Next(2) == 0)
        {
            await RepeatAsync(() => instance.Host.Get<IProjections>().RebuildAsync<TicketRow>());
        }
    }

    private async Task KillAsync(bool duringRebuild)
    {
        var instance = AnyInstance();
        await using var process = PuppetProcess.Start("project", [servers.ConnectionString, $"{instance.Version}"]);
        await Eventually.TrueAsync(() => process.Output.Contains(ProjectCommand.Projecting, StringComparison.Ordinal), "it works", s_bound);
        if (duringRebuild)
        {
            await RebuildAsync(instance);
        }

        await UntilAppendsAsync(random.Next(10));
        process.Kill();
        await process.WaitForExitAsync();
    }

    private async Task FailOverAsync(Func<Random, Task> failOverAsync, bool duringRebuild)
    {
        if (duringRebuild)
        {
            await RebuildAsync(AnyInstance());
        }

        await failOverAsync(random);
        await servers.StartMissingAsync(default);
        await servers.WaitUntilCompleteAsync();
    }

    private async Task LoseRepliesAsync(bool duringRebuild)
    {
        _instances.ForEach(instance => instance.LosesReplies = true);
        await UntilAppendsAsync(100);
        if (duringRebuild)
        {
            await RebuildAsync(AnyInstance());
        }

        await UntilAppendsAsync(100);
        _instances.ForEach(instance => instance.LosesReplies = false);
    }

    /// <summary>Replaces the older instance. So both versions often run together, and sometimes one is unused for an hour.</summary>
    private async Task ChangeVersionAsync()
    {
        var old = _instances[0];
        await StartInstanceAsync(version: 3 - old.Version);
        _instances.Remove(old);
        await old.DisposeAsync();
        await UntilAppendsAsync(100);

        var projections = AnyInstance().Host.Get<DeploymentRoot>().Projections;
        await projections.CheckAsync(default);
        _clock.Shift(TimeSpan.FromMinutes(random.Next(2) * 61));
        await projections.CheckAsync(default);
    }

    /// <summary>Freezes a worker with new events, until another one has applied them, or a rebuild has deleted all rows.</summary>
    private async Task FreezeAsync(bool duringRebuild)
    {
        var frozen = AnyInstance();
        var other = new DeskInstance(frozen.Version, ProjectionDefect.None);
        await other.StartAsync(servers.ConnectionString, _clock);
        await using var disposal = other;

        await AppendToQuietTicketAsync();
        await frozen.Host.Store.CatchUpAsync<Ticket>(QuietTicket);
        frozen.Freeze();
        var others = _instances.Append(other).Where(instance => instance != frozen).ToList();
        others.ForEach(instance => instance.Gate.Close());
        await AppendToQuietTicketAsync();
        var frozenCall = frozen.Host.Store.CatchUpAsync<Ticket>(QuietTicket);
        await frozen.Gate.UntilHeldAsync(QuietTicket, count: 2);

        if (duringRebuild)
        {
            await other.Host.Get<IProjections>().RebuildAsync<TeamFigures>();
            await Eventually.TrueAsync(() => IsScanningAsync(other), "the rebuild has deleted all rows", s_bound);
        }
        else
        {
            other.Gate.Open();
            await other.Host.Store.CatchUpAsync<Ticket>(QuietTicket);
        }

        await frozen.ThawAsync(frozenCall);
        others.ForEach(instance => instance.Gate.Open());
    }

    private static async Task<bool> IsScanningAsync(DeskInstance instance)
    {
        var statuses = await instance.Host.Get<IRecordMigrations>().ListAsync();
        return statuses.Any(status => status.Cause == "scan");
    }

    private Task AppendToQuietTicketAsync()
        => _writer.Store.AppendAsync(QuietTicket, [.. HelpDesk.Teams.Select(team => new TimeLogged(QuietTicket, team, 1))]);

    /// <exception cref="WrongRowsException">All work is done, but the rows differ from the replay.</exception>
    private async Task CompareAsync(string step, bool mayBuild)
    {
        var start = Stopwatch.GetTimestamp();
        await Eventually.HoldsAsync(() => Task.WhenAll(_instances.Select(AssertIdleAsync)), $"all work is done after: {step}", s_bound);
        var time = Stopwatch.GetElapsedTime(start);

        var replayed = await _writer.Store.ReplayAsync(Tickets);
        var versions = string.Join(" and ", _instances.Select(instance => instance.Version));
        var deleted = await _writers.ReadDeletedAsync();
        output.WriteLine($"{step}: idle after {time.TotalSeconds:0.0} s, {_writers.Appends} appends, {deleted.Count} deletions, versions {versions}");
        try
        {
            foreach (var instance in _instances)
            {
                await replayed.AssertTicketRowsAsync(instance.Host.Store);
                var buildId = await ReadBuildIdAsync(instance);
                if (mayBuild && _builds.GetValueOrDefault(instance.Version).Id != buildId)
                {
                    _builds[instance.Version] = (buildId, [.. deleted.Keys]);
                }

                var counted = deleted.ExceptBy(_builds[instance.Version].Lacking, tally => tally.Key).Select(tally => tally.Value);
                await replayed.AssertFiguresAsync(instance.Host.Store, instance.Version, counted);
            }
        }
        catch (Xunit.Sdk.XunitException e)
        {
            throw new WrongRowsException(step, e);
        }
    }

    private static async Task<string> ReadBuildIdAsync(DeskInstance instance)
    {
        var store = instance.Host.Get<DeploymentRoot>().Store;
        var build = await new BuildStore(store, store.Records.Of<TeamFigures>()).ReadAsync(default);
        return build!.Id;
    }

    private static async Task AssertIdleAsync(DeskInstance instance)
    {
        Assert.Empty(await instance.Host.Get<IRecordMigrations>().ListAsync());
        foreach (var group in new[] { "ticket-row@v1", $"team-figures@v{instance.Version}" })
        {
            var status = await instance.Host.Get<IConsumerGroups>().DescribeAsync("ticket:changes", group);
            Assert.Equal((0, 0), (status!.Lag, status.Pending));
        }
    }
}

internal sealed class WrongRowsException(string step, Exception cause) : Exception($"The rows are wrong after: {step}", cause);
