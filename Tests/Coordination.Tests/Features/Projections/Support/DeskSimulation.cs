using System.Diagnostics;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using AspireRedis.Puppet.Projecting;
using Xunit.Abstractions;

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

    // The versions whose shared rows may still count the events of deleted tickets.
    private readonly HashSet<int> _countingDeleted = [];
    private TestHost _writer = null!;
    private int _appends;

    public async Task RunAsync(int rounds, Func<Random, Task> failOverAsync)
    {
        _writer = await TestHost.StartAsync(servers.ConnectionString, redis => redis.AddHistories());
        await _writer.Store.OpenAsync(Tickets);
        await StartInstanceAsync(version: 1);
        await StartInstanceAsync(version: 1);
        await CompareAsync("start");

        (string Name, Func<Task> RunAsync)[] steps =
        [
            ("deletions", DeleteAsync),
            ("kill -9", () => KillAsync(duringRebuild: false)),
            ("kill -9 during a rebuild", () => KillAsync(duringRebuild: true)),
            ("failover", () => FailOverAsync(failOverAsync)),
            ("lost replies", LoseRepliesAsync),
            ("release or rollback", ChangeVersionAsync),
            ("release or rollback", ChangeVersionAsync),
            ("rebuild", () => RebuildAsync(AnyInstance())),
            ("frozen worker", () => FreezeAsync(duringRebuild: false)),
            ("frozen worker during a rebuild", () => FreezeAsync(duringRebuild: true)),
        ];
        for (var round = 0; round < rounds; round++)
        {
            random.Shuffle(steps);
            foreach (var (name, runAsync) in steps)
            {
                await WhileAppendingAsync(runAsync);
                await CompareAsync(name);
            }
        }
    }

    public async ValueTask DisposeAsync()
    {
        await Task.WhenAll(_instances.Select(instance => instance.DisposeAsync().AsTask()));
        await _writer.DisposeAsync();
    }

    private static string AnyTeam() => HelpDesk.Teams[Random.Shared.Next(HelpDesk.Teams.Count)];

    private static Task RepeatAsync(Func<Task> callAsync) => Eventually.HoldsAsync(callAsync, "the call succeeds", s_bound);

    private DeskInstance AnyInstance() => _instances[random.Next(_instances.Count)];

    private async Task StartInstanceAsync(int version)
    {
        var instance = new DeskInstance(version, defect);
        await instance.StartAsync(servers.ConnectionString, _clock);
        _instances.Add(instance);
    }

    private async Task WhileAppendingAsync(Func<Task> stepAsync)
    {
        using var stop = new CancellationTokenSource();
        var writers = Task.WhenAll(Enumerable.Range(0, 3).Select(_ => Task.Run(() => AppendUntilAsync(stop.Token))));
        try
        {
            await UntilAppendsAsync(30);
            await stepAsync();
            await UntilAppendsAsync(30);
        }
        finally
        {
            await stop.CancelAsync();
            await writers;
        }
    }

    private Task UntilAppendsAsync(int count)
    {
        var goal = Volatile.Read(ref _appends) + count;
        return Eventually.TrueAsync(() => Volatile.Read(ref _appends) >= goal, "the writers have appended", s_bound);
    }

    private async Task AppendUntilAsync(CancellationToken stop)
    {
        // The pause limits the length of the histories, which each comparison replays.
        using var pace = new PeriodicTimer(TimeSpan.FromMilliseconds(20));
        while (!stop.IsCancellationRequested && await pace.WaitForNextTickAsync(CancellationToken.None))
        {
            var id = $"t{Random.Shared.Next(1, Tickets)}";
            object happened = Random.Shared.Next(2) == 0
                ? new TimeLogged(id, AnyTeam(), Random.Shared.Next(1, 60))
                : new TicketAssigned(id, Random.Shared.Next(2) == 0 ? "ann" : "bob");
            try
            {
                await _writer.Store.TransactAsync(tx => AppendOrOpenAsync(tx, id, happened), cancellationToken: CancellationToken.None);
                Interlocked.Increment(ref _appends);
            }
            catch (CoordinationException e) when (e.IsTransient)
            {
                // The replay shows whether this event exists.
            }
        }

        static async Task AppendOrOpenAsync(IRedisTransaction tx, string id, object happened)
        {
            var exists = await tx.GetVersionAsync<Ticket>(id) > 0;
            await tx.AppendAsync<Ticket>(id, exists ? happened : new TicketOpened(id, AnyTeam()));
        }
    }

    private async Task DeleteAsync()
    {
        _countingDeleted.UnionWith([1, 2]);
        for (var count = 0; count < 15; count++)
        {
            await _writer.Store.DeleteAsync($"t{random.Next(1, Tickets)}");
        }
    }

    private async Task RebuildAsync(DeskInstance instance)
    {
        await RepeatAsync(() => instance.Host.Get<IProjections>().RebuildAsync<TeamFigures>());
        _countingDeleted.Remove(instance.Version);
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

    private async Task FailOverAsync(Func<Random, Task> failOverAsync)
    {
        if (random.Next(2) == 0)
        {
            await RebuildAsync(AnyInstance());
        }

        await failOverAsync(random);
        await servers.StartMissingAsync(default);
        await servers.WaitUntilCompleteAsync();
    }

    private async Task LoseRepliesAsync()
    {
        _instances.ForEach(instance => instance.LosesReplies = true);
        await UntilAppendsAsync(100);
        await RebuildAsync(AnyInstance());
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
            _countingDeleted.Remove(other.Version);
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
        return statuses.Any(status => status.Description.Contains("has read", StringComparison.Ordinal));
    }

    private Task AppendToQuietTicketAsync()
        => _writer.Store.AppendAsync(QuietTicket, [.. HelpDesk.Teams.Select(team => new TimeLogged(QuietTicket, team, 1))]);

    /// <exception cref="WrongRowsException">All work is done, but the rows differ from the replay.</exception>
    private async Task CompareAsync(string step)
    {
        var start = Stopwatch.GetTimestamp();
        await Eventually.HoldsAsync(() => Task.WhenAll(_instances.Select(AssertIdleAsync)), $"all work is done after: {step}", s_bound);
        var time = Stopwatch.GetElapsedTime(start);

        var replayed = await _writer.Store.ReplayAsync(Tickets);
        var versions = string.Join(" and ", _instances.Select(instance => instance.Version));
        output.WriteLine($"{step}: idle after {time.TotalSeconds:0.0} s, {_appends} appends, versions {versions}");
        try
        {
            foreach (var instance in _instances)
            {
                await replayed.AssertTicketRowsAsync(instance.Host.Store);
                if (!_countingDeleted.Contains(instance.Version))
                {
                    await replayed.AssertFiguresAsync(instance.Host.Store, instance.Version);
                }
            }
        }
        catch (Xunit.Sdk.XunitException e)
        {
            throw new WrongRowsException(step, e);
        }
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
