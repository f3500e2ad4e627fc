using AspireRedis.Harness;
using AspireRedis.LocalServers;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Support.Releases;

/// <summary>Specifies a planted fault, which the simulation must find.</summary>
public enum MigrationFault
{
    None,

    /// <summary>A commit does not check whether a migration has started since the instance read the catalog.</summary>
    UncheckedCatalog,

    /// <summary>A migration treats commits that were lost in a crash as applied.</summary>
    IgnoredCrash,
}

/// <summary>An instance that runs one release. Its host never starts, so it runs no job, and other instances do not wait for it.</summary>
internal sealed class ReleaseInstance : IAsyncDisposable
{
    private readonly IHost _host;
    private readonly MigrationFault _fault;
    private int _commitsUntilCrash = int.MaxValue;

    public ReleaseInstance(Release release, Action<HostApplicationBuilder> connect, MigrationFault fault)
    {
        _fault = fault;
        Release = release;
        Code = (IReleaseCode)Activator.CreateInstance(typeof(ReleaseCode<>).MakeGenericType(release.Classes[^1]), release)!;

        var builder = TestHost.CreateBuilder();
        Code.Declare(builder.AddRedisCoordination().NamedAfterHost());
        builder.Services.InterceptCommits(CommitAsync);
        connect(builder);
        _host = builder.Build();
    }

    public Release Release { get; }

    public IReleaseCode Code { get; }

    public IRedisStore Store => _host.Store();

    public async Task<bool> IsHealthyAsync() => (await _host.CheckRecordsAsync()).Status == HealthStatus.Healthy;

    /// <summary>Continues the migration. The last commit before the crash is applied, but its reply is lost.</summary>
    public async Task MigrateAsync(TimeSpan period, int commitsUntilCrash = int.MaxValue)
    {
        _commitsUntilCrash = commitsUntilCrash;
        var failure = await Record.ExceptionAsync(() => Code.MigrationOf(Store).ContinueAsync(period, default));
        _commitsUntilCrash = int.MaxValue;

        var isOutdated = failure?.Message.Contains("Deploy code", StringComparison.Ordinal) == true;
        Assert.True(isOutdated || failure is null or RedisOutcomeUnknownException, $"{failure}");
    }

    public ValueTask DisposeAsync() => ((IAsyncDisposable)_host).DisposeAsync();

    private static bool WritesRecord(Commit commit) => commit.Records.Any(key => commit.Writes.ContainsKey(key));

    private async Task<CommitOutcome> CommitAsync(Commit commit, IStorage storage)
    {
        if (_fault == MigrationFault.UncheckedCatalog && WritesRecord(commit))
        {
            commit.Reads.Remove($"item:catalog:{commit.Partition}:changes");
        }

        var remaining = Interlocked.Decrement(ref _commitsUntilCrash);
        if (remaining > 0)
        {
            return await storage.CommitAsync(commit);
        }

        if (_fault == MigrationFault.IgnoredCrash)
        {
            return WritesRecord(commit) ? CommitOutcome.Applied : await storage.CommitAsync(commit);
        }

        if (remaining == 0)
        {
            await storage.CommitAsync(commit);
        }

        throw new RedisOutcomeUnknownException(new IOException("The process has crashed."));
    }
}
