namespace AspireRedis.UpgradeService.Support;

/// <summary>One kind of stored data. The methods are in the order in which they run.</summary>
internal abstract class Part
{
    /// <summary>Adds the permissions that the docs of this release name.</summary>
    public abstract RedisAccessRules Allow(RedisAccessRules rules);

    /// <param name="redis">The builder.</param>
    /// <param name="works">false for the service that only publishes.</param>
    public virtual void Declare(RedisCoordinationBuilder redis, bool works)
    {
    }

    public virtual void Map(WebApplication app)
    {
    }

    /// <summary>Runs in the first service, and returns when that may be killed.</summary>
    public abstract Task BeginAsync();

    /// <summary>Runs in the publishing service, after the kill.</summary>
    public virtual Task AddWhileDownAsync() => Task.CompletedTask;

    /// <summary>Runs in each check. Finishes the work, and repeats what must not take effect again.</summary>
    public virtual Task FinishAsync() => Task.CompletedTask;

    /// <summary>Runs in each check, when all groups are idle.</summary>
    public virtual Task VerifyAsync() => Task.CompletedTask;
}
