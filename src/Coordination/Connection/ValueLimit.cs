using System.Collections;
using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using System.Runtime.CompilerServices;
using System.Text;
using AspireRedis.Coordination.Diagnostics;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Rejects values that are longer than the server accepts. Otherwise, the server would close the connection when it receives such a value,
/// and the commands of all other callers would fail too.
/// </summary>
internal sealed class ValueLimit
{
    // No server can have a lower limit than this, so shorter values need no check.
    private const long LowestMax = 1024 * 1024;

    // The server's default limit. It applies if the user is not allowed to read the server's configuration.
    private const long DefaultMax = 512 * 1024 * 1024;

    private static readonly TimeSpan s_timeout = TimeSpan.FromSeconds(1);
    private static readonly ConditionalWeakTable<IConnectionMultiplexer, ValueLimit> s_limits = [];

    private readonly IConnectionMultiplexer _connection;
    private readonly Lazy<IDatabase> _database;
    private Task _reading;
    private long _max = DefaultMax;

    private ValueLimit(IConnectionMultiplexer connection)
    {
        _connection = connection;
        _database = new Lazy<IDatabase>(() => LimitedDatabase.Create(connection.GetDatabase(), this));
        // After a failover, the new server may have a different limit.
        connection.ConnectionRestored += (_, _) => Volatile.Write(ref _reading, Background.Start(ReadAsync));
        _reading = Background.Start(ReadAsync);
    }

    /// <summary>Checks the arguments of a script.</summary>
    /// <exception cref="RedisServerException">An argument is too long.</exception>
    public static ValueTask CheckAsync(RedisPrimary primary, RedisValue[] arguments)
    {
        foreach (var argument in arguments)
        {
            if (argument.Length() > LowestMax)
            {
                return new ValueTask(CheckLongAsync(primary, arguments));
            }
        }
        return default;
    }

    /// <summary>Wraps a command so that its database checks the length of all values.</summary>
    public static Func<IDatabase, Task<T>> Check<T>(Func<IDatabase, Task<T>> command) => async database =>
    {
        var limit = await GetAsync(database.Multiplexer).ConfigureAwait(false);
        return await command(limit._database.Value).ConfigureAwait(false);
    };

    /// <exception cref="RedisServerException">The value is too long.</exception>
    public void Check(long bytes)
    {
        if (bytes > LowestMax && Volatile.Read(ref _max) is var max && bytes > max)
        {
            throw new RedisServerException(RedisErrorKind.UnknownError, CommandFlags.None,
                $"The value was not sent: it has {bytes} bytes, but the server accepts at most {max} (setting proto-max-bulk-len).");
        }
    }

    private static async Task CheckLongAsync(RedisPrimary primary, RedisValue[] arguments)
    {
        IConnectionMultiplexer connection;
        try
        {
            connection = primary.Connection;
        }
        catch (RedisConnectionException)
        {
            // The script then fails with the same error.
            return;
        }
        var limit = await GetAsync(connection).ConfigureAwait(false);
        foreach (var argument in arguments)
        {
            limit.Check(argument.Length());
        }
    }

    private static async ValueTask<ValueLimit> GetAsync(IConnectionMultiplexer connection)
    {
        var limit = s_limits.GetValue(connection, static c => new ValueLimit(c));
        var reading = Volatile.Read(ref limit._reading);
        if (!reading.IsCompleted && connection.IsConnected)
        {
            await reading.WaitAsync(s_timeout).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
        return limit;
    }

    private async Task ReadAsync()
    {
        try
        {
            var setting = await _connection.GetDatabase().ExecuteAsync("CONFIG", ["GET", "proto-max-bulk-len"], CommandFlags.DemandMaster)
                .ConfigureAwait(false);
            Volatile.Write(ref _max, setting.Length == 2 ? (long)setting[1] : DefaultMax);
        }
        catch (Exception e) when (e is RedisException or RedisCommandException or TimeoutException or ObjectDisposedException)
        {
            // The user is not allowed to read the setting, or the connection is lost. When it is restored, this method is called again.
        }
    }
}

/// <summary>A database that rejects values that are longer than the server accepts.</summary>
#pragma warning disable CA1852 // A proxy class is derived from it at run time.
internal class LimitedDatabase : DispatchProxy
#pragma warning restore CA1852
{
    private IDatabaseAsync _inner = null!;
    private ValueLimit _limit = null!;

    public static T Create<[DynamicallyAccessedMembers(DynamicallyAccessedMemberTypes.All)] T>(T inner, ValueLimit limit)
        where T : class, IDatabaseAsync
    {
        var database = Create<T, LimitedDatabase>();
        (((LimitedDatabase)(object)database)._inner, ((LimitedDatabase)(object)database)._limit) = (inner, limit);
        return database;
    }

    protected override object? Invoke(MethodInfo? targetMethod, object?[]? args)
    {
        Check(args);
        return targetMethod!.Invoke(_inner, BindingFlags.DoNotWrapExceptions, null, args, null) switch
        {
            ITransaction transaction => Create(transaction, _limit),
            IBatch batch => Create(batch, _limit),
            var result => result,
        };
    }

    private void Check(object? argument)
    {
        switch (argument)
        {
            case RedisValue value:
                _limit.Check(value.Length());
                break;
            case string text:
                _limit.Check(Encoding.UTF8.GetByteCount(text));
                break;
            case byte[] bytes:
                _limit.Check(bytes.Length);
                break;
            case HashEntry entry:
                _limit.Check(entry.Value.Length());
                break;
            case NameValueEntry entry:
                _limit.Check(entry.Value.Length());
                break;
            case SortedSetEntry entry:
                _limit.Check(entry.Element.Length());
                break;
            case KeyValuePair<RedisKey, RedisValue> pair:
                _limit.Check(pair.Value.Length());
                break;
            case ReadOnlyMemory<RedisValue> values:
                Check(values.ToArray());
                break;
            case IEnumerable several:
                foreach (var one in several)
                {
                    Check(one);
                }
                break;
        }
    }
}
