using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using AspireRedis.LocalServers;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>Loses every eighth commit or its reply, also among the commits that the library makes for itself.</summary>
[SuppressMessage("Performance", "CA1852", Justification = "DispatchProxy derives from this class.")]
internal class FaultyStorage : DispatchProxy
{
    private readonly Random _random = new(1);
    private IStorage _storage = null!;
    private Action<string>? _onClaim;
    private bool _hasPlantedFault;

    /// <param name="services">The services of a host.</param>
    /// <param name="hasPlantedFault">true if a commit whose reply is lost also loses its marks, as if they were written separately.</param>
    /// <param name="onClaim">Receives the key of each claim that a request tries to write.</param>
    public static void AddTo(IServiceCollection services, bool hasPlantedFault, Action<string>? onClaim = null)
    {
        services.Decorate<IStorage>(inner =>
        {
            var proxy = Create<IStorage, FaultyStorage>();
            var faulty = (FaultyStorage)proxy;
            faulty._storage = inner;
            faulty._hasPlantedFault = hasPlantedFault;
            faulty._onClaim = onClaim;
            return proxy;
        });
    }

    protected override object? Invoke(MethodInfo? targetMethod, object?[]? args)
        => args is [Commit { HasChanges: true } commit] ? CommitAsync(commit)
            : targetMethod!.Invoke(_storage, BindingFlags.DoNotWrapExceptions, null, args, null);

    private async Task<CommitOutcome> CommitAsync(Commit commit)
    {
        foreach (var write in commit.Writes.Values.Where(write => write.Stored.Value is not null && write.Key.EndsWith(":claim", StringComparison.Ordinal)))
        {
            _onClaim?.Invoke(write.Key);
        }
        int luck;
        lock (_random)
        {
            // A planted fault must strike often enough that each run reveals it.
            luck = _random.Next(_hasPlantedFault && commit.Records.Count > 0 ? 6 : 24);
        }
        // A host in memory does not start if it cannot declare its jobs.
        if (luck > 2 || commit.Records.Any(key => key.StartsWith("recurring-job-declaration:", StringComparison.Ordinal)))
        {
            return await _storage.CommitAsync(commit);
        }
        if (_hasPlantedFault)
        {
            commit.Writes.Keys.Except([.. commit.Records]).ToList().ForEach(address => commit.Writes.Remove(address));
        }
        if (luck > 0)
        {
            await _storage.CommitAsync(commit);
        }
        throw new RedisOutcomeUnknownException(new TimeoutException("The test has lost the commit or its reply."));
    }
}
