using System.Reflection;
using AspireRedis.Coordination;
using StackExchange.Redis;

namespace AspireRedis.Harness;

/// <summary>
/// Makes a cluster look like a single database, for tests that also run on a single server. Sends each command to the shard that stores its
/// first key. Commands without a key go to the first shard.
/// </summary>
public class RoutedDatabase : DispatchProxy
{
    private RedisDeployment? _deployment;

    public static IDatabase Of(RedisDeployment deployment)
    {
        var database = Create<IDatabase, RoutedDatabase>();
        ((RoutedDatabase)(object)database)._deployment = deployment;
        return database;
    }

    protected override object? Invoke(MethodInfo? targetMethod, object?[]? args)
    {
        var database = KeyIn(args ?? []) is { } key ? _deployment!.PrimaryOf(key).Database : _deployment!.Database;
        return targetMethod!.Invoke(database, BindingFlags.DoNotWrapExceptions, null, args, null);
    }

    private static RedisKey? KeyIn(object?[] arguments) => arguments.Select(argument => argument switch
    {
        RedisKey key => key,
        RedisKey[] { Length: > 0 } keys => keys[0],
        // The arguments of ExecuteAsync.
        object?[] more => KeyIn(more),
        _ => default(RedisKey?),
    }).FirstOrDefault(key => key is not null);
}
