using AspireRedis.Coordination;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Testing;

/// <summary>Represents one host that uses the data in memory.</summary>
internal sealed class MemoryHost(MemoryState state, IRecurringJobs jobs) : IHostedService, IDisposable
{
    public IOutbox[] Outboxes { get; init; } = [];

    public required RecordMigrations Migrations { get; init; }

    public required ProjectionService Projections { get; init; }

    public required JobStore JobStore { get; init; }

    public required GroupWatcher Groups { get; init; }

    public bool HasStopped { get; private set; }

    public async Task StartAsync(CancellationToken cancellationToken)
    {
        state.Change(() => state.Hosts.Add(this));
        await Task.WhenAll(state.RunningHosts.Select(host => host.Groups.CheckAsync(cancellationToken))).ConfigureAwait(false);

        // This stores the jobs. Otherwise, a test could advance its clock first, and the jobs would miss their
        // occurrences.
        await jobs.ListAsync(cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Checks the migrations and the consumer groups.</summary>
    public Task CheckAsync(CancellationToken cancellationToken)
        => Task.WhenAll(Migrations.CheckAsync(cancellationToken), Groups.CheckAsync(cancellationToken));

    public Task StopAsync(CancellationToken cancellationToken)
    {
        Dispose();
        return Task.CompletedTask;
    }

    public void Dispose() => state.Change(() => HasStopped = true);
}

/// <summary>Lets jobs start by the clock of the test.</summary>
internal sealed class MemoryJobClock(MemoryState state) : IJobClock
{
    public Task<DateTimeOffset> NowAsync(CancellationToken cancellationToken)
    {
        // Like Redis, this returns whole milliseconds. The index of overdue jobs has only millisecond precision.
        var milliseconds = state.Clock.GetUtcNow().ToUnixTimeMilliseconds();
        return Task.FromResult(DateTimeOffset.FromUnixTimeMilliseconds(milliseconds));
    }
}
