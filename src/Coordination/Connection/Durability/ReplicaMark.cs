using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Remembers in Redis that a primary has had a replica, for the instances that start while the replica is unavailable.</summary>
/// <remarks>
/// The mark holds the <c>run_id</c> of the primary, so a promoted or restored server does not inherit it. Its commands pass no key to
/// the <see cref="Admission"/>, because the release check itself may wait for them.
/// </remarks>
internal sealed class ReplicaMark(RedisDeployment deployment)
{
    // The name and the field are a stored format.
    private const string Name = "replicas:of-primary";
    private const string Field = "run_id";

    private volatile string? _stored;

    // The rules of each Redis user already allow this key.
    private string Key => deployment.UserKeys.GroupsOf(Name);

    /// <summary>Returns true if this instance has marked a server process.</summary>
    public bool HasStored(string? runId) => _stored == runId;

    /// <exception cref="RedisUnavailableException">The primary did not reply.</exception>
    public async Task<bool> ExistsAsync(RedisPrimary primary, string runId)
    {
        try
        {
            var marks = await primary
                .RunAsync(key: null, database => database.HashValuesAsync(Key, CommandFlags.DemandMaster), repeatable: true)
                .AsReadAsync()
                .ConfigureAwait(false);
            return marks.Contains(runId);
        }
        catch (Exception e) when (PermissionDenied.Is(e))
        {
            // This user cannot have stored a mark either.
            return false;
        }
    }

    /// <summary>Stores the mark once. A failure must not stop a write, so the next call tries again.</summary>
    public async Task TryStoreAsync(RedisPrimary primary, string runId)
    {
        if (HasStored(runId) || !deployment.Admission.IsGranted)
        {
            return;
        }

        try
        {
            await primary
                .RunAsync(key: null, database => database.HashSetAsync(Key, Field, runId), repeatable: true)
                .ConfigureAwait(false);
            _stored = runId;
        }
        catch (Exception e) when (PermissionDenied.Is(e))
        {
            // Further attempts would only fill the server's ACL log.
            _stored = runId;
        }
        catch (Exception e) when (e.IsRedisError())
        {
            // The connection already logs that Redis is unavailable.
        }
    }
}
