using System.Collections.Concurrent;
using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using AspireRedis.Puppet.Projecting;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Coordination.Tests.Features.Projections.Support;

/// <summary>Specifies a planted defect, which the simulation must find.</summary>
public enum ProjectionDefect
{
    None,

    /// <summary>A commit does not check whether another worker has moved its positions.</summary>
    UncheckedPosition,

    /// <summary>A worker does not check whether its build has been replaced while it was frozen.</summary>
    UncheckedBuild,
}

/// <summary>An instance with the projections of the <see cref="HelpDesk"/>. A test can freeze it, and make it lose replies.</summary>
internal sealed class DeskInstance(int version, ProjectionDefect defect) : IAsyncDisposable
{
    private readonly ConcurrentDictionary<string, StoredValue> _knownStates = [];
    private volatile bool _hasOldStates;

    public int Version => version;

    public TestHost Host { get; private set; } = null!;

    public CommitGate Gate { get; } = new();

    /// <summary>Gets or sets a value indicating whether every third reply to a commit is lost.</summary>
    public bool LosesReplies { get; set; }

    public async Task StartAsync(string connectionString, TimeProvider clock)
    {
        Host = await TestHost.StartAsync(connectionString, redis =>
        {
            redis.Configure(options => options.ApplicationName = "HelpDesk");
            redis.AddSources().AddFigures(version).AddTicketRows().Services.AddSingleton(clock);
            if (version == 2)
            {
                // Accepts that the sums of version 2 omit deleted histories. A rollback to version 1 must start without this call.
                redis.Removed("team-figures@v1");
            }

            redis.Services.Decorate<IStorage>(real =>
            {
                var proxy = DispatchProxy.Create<IStorage, Storage>();
                ((Storage)(object)proxy).Connect(this, real);
                return proxy;
            });
        });
    }

    /// <summary>Freezes the workers as soon as they have read events.</summary>
    public void Freeze()
    {
        _hasOldStates = defect == ProjectionDefect.UncheckedBuild;
        Gate.Close();
    }

    public async Task ThawAsync(Task frozenCall)
    {
        Gate.Open();
        await frozenCall;
        _hasOldStates = false;
    }

    public async ValueTask DisposeAsync()
    {
        Gate.Open();
        await Host.DisposeAsync();
    }

    private static bool IsState(string key) => key.Contains(":state:", StringComparison.Ordinal);

    private async Task<StoredValue> ReadAsync(IStorage real, string key, CancellationToken cancellationToken)
    {
        if (_hasOldStates && _knownStates.TryGetValue(key, out var old))
        {
            return old;
        }

        var stored = await real.ReadAsync(key, cancellationToken);
        if (IsState(key))
        {
            _knownStates[key] = stored;
        }

        return stored;
    }

    private async Task<CommitOutcome> CommitAsync(IStorage real, Commit commit)
    {
        foreach (var address in commit.Reads.Keys.Where(address => IsUnchecked(address.Key)).ToList())
        {
            commit.Reads.Remove(address);
        }

        var outcome = await Gate.CommitAsync(commit, real);
        if (LosesReplies && Random.Shared.Next(3) == 0)
        {
            throw new RedisOutcomeUnknownException(new IOException("The test has lost this reply."));
        }

        return outcome;
    }

    private bool IsUnchecked(string key) => defect switch
    {
        ProjectionDefect.UncheckedBuild => _hasOldStates && IsState(key),
        ProjectionDefect.UncheckedPosition => key.Contains("#ticket:", StringComparison.Ordinal),
        _ => false,
    };

    [SuppressMessage("Performance", "CA1852", Justification = "DispatchProxy derives from this class.")]
    internal class Storage : DispatchProxy
    {
        private DeskInstance _instance = null!;
        private IStorage _real = null!;

        public void Connect(DeskInstance instance, IStorage real)
        {
            _instance = instance;
            _real = real;
        }

        protected override object? Invoke(MethodInfo? targetMethod, object?[]? args) => (targetMethod!.Name, args) switch
        {
            (nameof(IStorage.CommitAsync), [Commit commit]) => _instance.CommitAsync(_real, commit),
            (nameof(IStorage.ReadAsync), [Address { Value: string key }, CancellationToken token])
                => _instance.ReadAsync(_real, key, token),
            _ => targetMethod.Invoke(_real, args),
        };
    }
}
